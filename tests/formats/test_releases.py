"""The commands that check today's source against the last release's notebooks and tests."""

import re
import shutil

import nbformat
import pytest

from tests.formats import releases
from tests.formats.edited_tests import find_edited_tests
from tests.formats.write_corpus import CORPUS

TREE = {
    "product.py": "VALUE = 1\n",
    "tests/conftest.py": "import pytest\n@pytest.fixture\ndef size(): return 3\n",
    "tests/support/__init__.py": "",
    "tests/support/helpers.py": "LIMIT = 5\ndef limit(): return LIMIT\n",
    "tests/golden/table/rows.txt": "row\n",
    "tests/golden/test_rows.py": "def test_rows(): pass\n",
    "tests/test_it.py": """
import product
from tests.support.helpers import limit
def test_value(): assert product.VALUE == 1
def test_limit(): assert limit()  # not zero
def test_size(size): assert size
""",
}


def write_tree(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text, encoding="utf-8")
    return root


@pytest.mark.parametrize(
    ("file", "old", "new", "edited"),
    [
        ("tests/test_it.py", "== 1", "== 2", "test_value"),
        ("tests/test_it.py", "test_value", "test_renamed", ""),
        ("tests/test_it.py", "test_value", "disabled", "test_value"),
        ("tests/test_it.py", "# not zero", "\ndef test_added(): pass", ""),
        ("tests/test_it.py", "import product", "import product\npytestmark = []", "test_limit test_size test_value"),
        ("tests/support/helpers.py", "5", "6", "test_limit"),
        ("tests/conftest.py", "3", "4", "test_size"),
        ("tests/golden/table/rows.txt", "row", "other", "test_rows"),
        ("product.py", "1", "2", ""),
    ],
)
def test_an_edit_marks_the_tests_that_it_can_affect(tmp_path, file, old, new, edited):
    earlier = write_tree(tmp_path / "earlier", TREE)
    later = write_tree(tmp_path / "later", TREE | {file: TREE[file].replace(old, new)})
    assert sorted(test.partition("::")[2] for test in find_edited_tests(earlier, later)) == edited.split()


def release_of(root, files):
    """Commit the files to a new repository."""
    if not shutil.which("git"):
        pytest.skip("needs git")
    plugin = "tests/support/kernel_sockets.py"
    write_tree(root, files | {plugin: (releases.ROOT / plugin).read_text("utf-8")})
    releases.git(root, "init")
    releases.git(root, "add", ".")
    releases.git(
        root, "-c", "user.name=A", "-c", "user.email=a@example.org", "commit", "--no-gpg-sign", "-m", "release"
    )
    return root


@pytest.mark.slow
def test_a_break_that_an_edit_hides_is_listed_even_if_another_file_cannot_be_imported(tmp_path, capfd):
    removed = {"tests/test_removed.py": "from product import REMOVED\ndef test_removed(): pass\n"}
    root = release_of(tmp_path / "clone", TREE | removed)
    (root / "tests/test_removed.py").unlink()
    write_tree(root, {name: TREE[name].replace("1", "2") for name in ("product.py", "tests/test_it.py")})
    assert releases.run_edited_tests(root, "HEAD", tmp_path / "run", []) == 1
    output = capfd.readouterr().out
    assert re.findall(r"^(?:FAILED|ERROR) (\S+)", output, re.M) == [
        "tests/test_it.py::test_value",
        "tests/test_removed.py",
    ]
    assert "passed" not in output


@pytest.mark.slow
def test_a_notebook_is_compared_as_the_release_saved_it(tmp_path, capfd):
    def notebook(value):
        output = nbformat.v4.new_output("stream", text=f"{value}\n")
        cell = nbformat.v4.new_code_cell("import product; print(product.VALUE)", outputs=[output], execution_count=1)
        return nbformat.writes(nbformat.v4.new_notebook(cells=[cell]))

    root = release_of(tmp_path / "clone", TREE | {"notebooks/a.ipynb": notebook(1), "labs/b/b.ipynb": notebook(2)})
    write_tree(root, {"product.py": "VALUE = 2\n", "notebooks/a.ipynb": notebook(2)})
    assert releases.run_saved_notebooks(root, "HEAD", tmp_path / "run", []) == 1
    output = capfd.readouterr().out
    assert re.findall(r"^FAILED (\S+\.ipynb)", output, re.M) == ["notebooks/a.ipynb"]
    assert "1 failed, 1 passed" in output


def test_every_frozen_release_has_its_commit():
    assert set(releases.COMMITS) == {folder.name for folder in CORPUS.glob("post*")}
    for release, commit in releases.COMMITS.items():
        if not releases.has_commit(releases.ROOT, commit):
            pytest.skip(releases.NO_HISTORY)
        assert f"post{int(releases.git(releases.ROOT, 'rev-list', '--count', commit))}" == release
