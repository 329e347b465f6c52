"""The grid that places a picture's labels agrees with a comparison of all pairs, and needs few comparisons."""

import random
from unittest import mock

import pytest

from gostore.problems.picture import _Box, _BoxGrid


def random_box(rng, extent):
    centre = complex(rng.uniform(-extent, extent), rng.uniform(-extent, extent))
    return _Box(centre, rng.uniform(1, 80), rng.uniform(1, 20))


@pytest.mark.parametrize("extent", [0, 30, 300])
def test_the_covered_area_is_exactly_that_of_all_pairs(extent):
    rng = random.Random(extent)
    boxes = [random_box(rng, extent) for _ in range(200)]
    grid = _BoxGrid()
    for count, box in enumerate(boxes):
        assert grid.area_under(box) == sum(map(box.overlap, boxes[:count]))
        grid.add(box)


def test_a_label_is_not_compared_with_distant_boxes():
    grid = _BoxGrid()
    for column in range(1000):
        grid.add(_Box(complex(50 * column, 0), 10, 10))
    with mock.patch.object(_Box, "overlap", return_value=0) as overlap:
        grid.area_under(_Box(complex(500, 0), 30, 10))
    assert overlap.call_count == 1
