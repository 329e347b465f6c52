"""Each of nbconvert's formats shows the picture of a view once, although the notebook stores it in two outputs."""

import re

import nbconvert
import nbformat
import pytest
from nbconvert.filters import markdown2html
from traitlets.config import Config

from docs.pictures.notebooks import execute
from tests.support.extras import import_or_skip

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

CELLS = {
    "import gostore as gs\ncluster = await gs.simulate(3, seed=1, db={'shards': 1})": 0,
    "cluster.view('ring')": 1,
    "cluster.view(['ring', 'gossip'])": 1,
    "cluster.view().still()": 1,
    "gs.lab.practice('paxos', 'next-step', seed=1)": 2,
}
"""The number of pictures that each cell shows."""
PICTURES = sum(CELLS.values())
SHOWN = "return [...document.images].filter((image) => image.checkVisibility() && image.naturalWidth).length"


@pytest.fixture(scope="module")
def book(tmp_path_factory):
    cells = [nbformat.v4.new_code_cell(source) for source in CELLS]
    return execute(nbformat.v4.new_notebook(cells=cells), str(tmp_path_factory.mktemp("kernel")))


def without_styles(markdown):
    """Render Markdown as a host does that removes styles and unknown elements."""
    return re.sub(r'(?s)<style>.*?</style>| style="[^"]*"|</?gostore-[^>]*>', "", markdown2html(markdown))


def rst_to_html(text):
    settings = {"output_encoding": "unicode", "line_length_limit": len(text)}  # Sphinx also raises this limit.
    return import_or_skip("docutils.core", "docs").publish_string(text, writer="html5", settings_overrides=settings)


FORMATS = {
    "lab": (nbconvert.HTMLExporter, {}, str),
    "sanitized lab": (nbconvert.HTMLExporter, {"sanitize_html": True}, str),
    "classic": (nbconvert.HTMLExporter, {"template_name": "classic"}, str),
    "sanitized classic": (nbconvert.HTMLExporter, {"template_name": "classic", "sanitize_html": True}, str),
    "basic": (nbconvert.HTMLExporter, {"template_name": "basic"}, str),
    "slides": (nbconvert.SlidesExporter, {}, str),
    "markdown": (nbconvert.MarkdownExporter, {}, markdown2html),
    "markdown without styles": (nbconvert.MarkdownExporter, {}, without_styles),
    "rst": (nbconvert.RSTExporter, {}, rst_to_html),
}


def test_a_browser_shows_each_picture_once_in_every_format(book, chromium, tmp_path):
    chromium.execute_cdp_cmd("Network.enable", {})
    chromium.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["http://*", "https://*"]})  # The pages load MathJax.
    counts = {}
    for name, (exporter, options, render) in FORMATS.items():
        text, resources = exporter(**options).from_notebook_node(book)
        for file, content in (resources.get("outputs") or {}).items():
            (tmp_path / file).write_bytes(content)
        page = tmp_path / f"{name}.html"
        page.write_text(render(text), encoding="utf-8")
        chromium.get(page.as_uri())
        counts[name] = chromium.execute_script(SHOWN)
    assert counts == dict.fromkeys(FORMATS, PICTURES)


def test_latex_includes_each_picture_once(book):
    without_inkscape = {"SVG2PDFPreprocessor": {"enabled": False}}
    exporter = nbconvert.LatexExporter(config=Config(without_inkscape))
    text, _ = exporter.from_notebook_node(book)
    assert len(re.findall(r"\\adjustimage\{.*\{output_", text)) == PICTURES
