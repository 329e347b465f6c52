"""A request that changes data honours or refuses each of its parameters."""

import pytest

from gostore.store.fs.content.replicas import HoldersAway
from gostore.store.fs.rest.problems import problem
from tests.support.rest import rest

REFUSED = [
    "DELETE /f?version=1", "DELETE /f?version=2", "DELETE /f?keep=1", "DELETE /f?dry_run=1", "DELETE /f?off=1",
    "DELETE /f?part=versions&version=1", "DELETE /f?part=data&part=versions", "PUT /f?op=append", "POST /f?mv.from=/g",
    "PUT /f?offset=1", "PUT /f?version=1", "PUT /f?mode=384", "PUT /f?copy=/g&overwrite=1&off=end",
    "PUT /f?move=/g&overwrite=1&part=head", "PUT /f?restore=1&keep=9", "PUT /f?overwrite=never",
    "PUT /f?size=1", "PUT /f?size=3&off=1", "PUT /f?charset=utf-16", "PUT /f?path=/g", "PUT /f?encoding=gzip",
    "DELETE /f?part=versions&limit=1", "DELETE /f?versionId=1", "DELETE /f?tagging", "PUT /f?partNumber=2",
    "PUT /f?Off=end", "POST /f?move=/g&overwrite=1&dryRun=1",
]  # fmt: skip
UNMET = ["PUT /f?overwrite=0", "PUT /f?exist_ok=False", "PUT /f?if_none_match=*", "DELETE /f?if_match=old"]


@pytest.mark.parametrize("line", REFUSED + UNMET)
def test_a_request_that_cannot_do_what_it_asks_changes_nothing(kit, line):
    async def main(http):
        await http("PUT", "/g", 201, data=b"other")
        await http("PUT", "/f?keep=5", 201, data=b"one")
        await http("PUT", "/f", 200, data=b"two")
        _, before = await http("GET", "/f?part=versions", 200)
        await http(*line.split(), 400 if line in REFUSED else 412, data=b"new")
        assert (await http("GET", "/f?part=versions", 200))[1] == before

    rest(kit, main)


def test_parameters_that_agree_with_the_request_are_accepted(kit):
    async def main(http):
        await http("PUT", "/d?part=directory&recursive=1&exist_ok=1", 201)
        await http("PUT", "/d/f?overwrite=0", 201, data=b"one")
        await http("PUT", "/d/f?overwrite=1&format=json", 200, data=b"two")
        await http("POST", "/e?move=/d&recursive=1&part=data", 200)
        await http("DELETE", "/e/f?version=2", 204)
        await http("PUT", "/g?charset=UTF-8&size=3&limit=9&format=html&path=g&source=camera", 201, data=b"one")
        await http("DELETE", "/g?charset=utf-16&timeout_s=5&via=n1", 204)

    rest(kit, main)


def test_a_chunk_whose_holders_are_down_asks_the_client_to_retry():
    response = problem(HoldersAway("no answer from n1"), "GET")
    assert (response.status, "Retry-After" in response.headers) == (503, True)
