"""How long a click in ``gs.play`` waits for its answer: ``python tests/browser/clicks.py [--nodes 7] [--clicks 40]``.

Clicks random choices of lab 07's reference solution in JupyterLab, in headless Chromium. *Seen*: until something moves
or changes on the screen. *Answered*: until the new position is there. Milliseconds: median, 90 %, worst.
"""

from __future__ import annotations

import argparse
import os
import random
import tempfile
from pathlib import Path
from typing import Any, Final

import driver

REFERENCE: Final = Path(__file__).parents[2] / "labs/07_mutual_exclusion/reference.py"

CLICK: Final = """
const [choice, done] = arguments;
const options = [...document.querySelectorAll(".gd [data-option]:enabled")]
  .filter((one) => !["lose", "double"].includes(one.dataset.kind));
if (!options.length) return done(null);
const root = document.querySelector(".gd");
const says = root.querySelector(".gd-step");
let began = 0, seen = null;
const painted = (then) => requestAnimationFrame(() => setTimeout(() => then(performance.now() - began)));
const watch = (element, then) => {
  const observer = new MutationObserver(() => { observer.disconnect(); painted(then); });
  observer.observe(element, { subtree: true, childList: true, characterData: true, attributes: true });
};
watch(root, (ms) => { seen = ms; });
watch(says, (ms) => setTimeout(() => done([seen ?? ms, ms]), 300));
began = performance.now();
options[Math.floor(choice * options.length)].click();
"""


def measure(nodes: int, clicks: int, size: tuple[int, int], picture: Path | None) -> list[list[float]]:
    rng = random.Random(1)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as base:
        lab = driver.Lab(Path(base))
        try:
            lab.write("clicks.ipynb", [f"import gostore as gs\n{REFERENCE.read_text()}\ngs.play(Turn, {nodes})"])
            with driver.chromium(Path(base) / "profile", logs=False) as browser:
                browser.set_window_size(*size)
                browser.set_script_timeout(30)
                page: Any = driver.Page(browser, lab, "clicks.ipynb")
                page.run_to_end(0, 300)
                driver.wait_for("the game", lambda: page.find(".gd [data-option]"))
                page.script("arguments[0].scrollIntoView({block: 'start'})", page.find(".gd")[0])
                found = [browser.execute_async_script(CLICK, rng.random()) for _ in range(clicks)]
                if picture is not None:
                    browser.save_screenshot(str(picture))
                return [times for times in found if times]
        finally:
            lab.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--nodes", type=int, default=7)
    parser.add_argument("--clicks", type=int, default=40)
    parser.add_argument("--size", type=int, nargs=2, default=(1024, 700), metavar=("WIDTH", "HEIGHT"))
    parser.add_argument("--picture", type=Path, help="save a screenshot of the last position")
    options = parser.parse_args()
    found = measure(options.nodes, options.clicks, tuple(options.size), options.picture)
    print(f"{options.nodes} nodes, {len(found)} clicks (load of the machine: {os.getloadavg()[0]:.1f})")
    for name, column in zip(("seen", "answered"), zip(*found, strict=True), strict=True):
        times = sorted(column)
        print(f"  {name:9}", *(f"{times[int(part * (len(times) - 1))]:6.0f}" for part in (0.5, 0.9, 1.0)))


if __name__ == "__main__":
    main()
