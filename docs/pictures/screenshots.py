"""The manual's screenshots and animations: the product's widgets, shown in headless Chromium.

The live view is recorded first and photographed afterwards, so that the browser does not slow the cluster down.
Each file's comment lists the controls that it shows, which a test compares with those of the product.
"""

from __future__ import annotations

import asyncio
import io
import json
import random
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import groupby, pairwise
from pathlib import Path
from typing import Any, Final

import networkx as nx
from PIL import Image
from PIL.PngImagePlugin import PngInfo

import gostore as gs
from docs.examples import run_cell
from docs.pictures.landing_examples import counterexample
from gostore.clusters import SEEN, SEEN_MESSAGES_A_S
from gostore.common.policy_slots import PolicySource
from gostore.lab.known_bugs import mistakes_of
from gostore.lab.ui.grade_table import Table
from gostore.sim.protocol.control import ProtocolControl
from gostore.viz.assets import script, style
from gostore.viz.live.control.controller import TRAITS
from gostore.viz.live.page_controller import PageController
from tests.support.saved_films import frames_in

FRAME_S: Final = 0.1
SPEED: Final = 1.5
"""The animation plays this much faster than the cluster ran."""
GRAPH_FRAME_S: Final = 0.9
WIDE_GRAPH_PX: Final = 610
"""In a window of this width, a graph has its wide layout, which is low enough for the animation."""
PLAYED_FRAMES: Final = 8
DEMONSTRATION_FRAMES_MAX: Final = 18
"""An animation has the beginning of a demonstration."""
MOVES: Final = 5
"""The number of places at which a message is shown between two frames of a demonstration."""
ANIMATION_SIZE_BYTES_MAX: Final = 1_500_000


def pictures() -> dict[str, Callable[[Path], None]]:
    """Map the path of each picture, relative to the repository, to the function that writes it to a given file."""
    return {
        "docs/images/debugger.png": photograph_debugger,
        "docs/images/game.png": photograph_game,
        "docs/images/grade-table.png": photograph_grade_table,
        "docs/images/live-view.png": photograph_live_view,
        "docs/images/classroom.png": photograph_classroom,
        "docs/images/live-view.gif": film_live_view,
        "docs/images/election.gif": film_election,
        "docs/images/protocol-view.png": photograph_protocol_view,
        "docs/images/graph-view.png": photograph_graph_view,
        "docs/images/live-graphs.png": photograph_board,
        "docs/images/demonstration.png": photograph_demonstration,
        "docs/images/demo-pbft.gif": partial(film_demonstration, gs.algorithms.PBFT),
        "docs/images/demo-raft.gif": partial(film_demonstration, gs.algorithms.Raft),
        "docs/images/demo-chord.gif": partial(film_demonstration, gs.algorithms.Chord),
    }


class WidgetPage:
    """A browser window that shows one widget."""

    def __init__(self, driver: Any) -> None:
        self.driver = driver

    def advance(self, time_s: float, updates: list[Any]) -> None:
        """Set the page's clock, deliver updates from the kernel, and wait until the page has drawn them."""
        text = json.dumps(updates)  # WebDriver would sort the keys of a dictionary
        self.driver.execute_script("return advance(arguments[0], JSON.parse(arguments[1]))", time_s * 1000, text)

    def click(self, selector: str) -> None:
        """Click an element as soon as it exists."""
        self.driver.execute_script("arguments[0].click()", self.find(selector))

    def find(self, selector: str) -> Any:
        """Return an element as soon as it exists."""
        from tests.browser.driver import wait_for

        return wait_for(selector, lambda: self.driver.find_elements("css selector", selector), 60)[0]

    def image(self, last: str = "", margin_px: int = 0) -> Image.Image:
        """Return a screenshot. With the selector ``last``, it ends ``margin_px`` below that element."""
        image = Image.open(io.BytesIO(self.driver.get_screenshot_as_png())).convert("RGB")
        image.info["comment"] = json.dumps(self.driver.execute_script("return controls()"))
        if not last:
            return image
        bottom = "(document.querySelector(arguments[0]).getBoundingClientRect().bottom + arguments[1])"
        height = self.driver.execute_script(f"return Math.round({bottom} * devicePixelRatio)", last, margin_px)
        assert height > 2 * margin_px, f"{last} is hidden"
        return image.crop((0, 0, image.width, min(height, image.height)))

    def save(self, target: Path) -> None:
        """Write a screenshot without the empty space below the widget."""
        self.driver.execute_script("return advance(performance.now(), [])")
        save_screenshot(self.image("body", margin_px=12), target)

    def film(self, frames: list[tuple[float, list[Any]]], target: Path, last: str = ".gs-legend") -> None:
        """Write an animation of the live view, given each frame's time and updates. A PNG file gets the last frame.

        The animation ends below the element with the selector ``last``.
        """
        if target.suffix == ".png":
            self.advance(frames[-1][0], [update for _, updates in frames for update in updates])
            self.save(target)
            return
        save_animation(self.images(frames, last), target)

    def images(self, frames: list[tuple[float, list[Any]]], last: str) -> list[Image.Image]:
        """Return a screenshot of each frame, down to the element with the selector ``last``."""
        images = []
        for time_s, updates in frames:
            self.advance(time_s, updates)
            images.append(self.image(last, margin_px=4))
        return images


@contextmanager
def open_page(
    code: str, css: str, traits: dict[str, Any], width: int, height: int, scale: float = 1.5
) -> Iterator[WidgetPage]:
    """Show a widget's front end with the given state, in a window of this size in CSS pixels."""
    from tests.browser.driver import chromium, missing

    if reason := missing():
        raise SystemExit(reason)
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        chromium(Path(folder), logs=False) as driver,
    ):
        Path(folder, "widget.css").write_text(css, encoding="utf-8")
        page = Path(shutil.copy(Path(__file__).with_name("widget.html"), folder))
        metrics = {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False}
        driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        driver.get(page.as_uri())
        driver.execute_script("return mount(arguments[0], JSON.parse(arguments[1]))", code, json.dumps(traits))
        yield WidgetPage(driver)


def traits_of(view: Any) -> dict[str, Any]:
    """Return a live view's state as a notebook has it, outside the dock."""
    return {name: getattr(view, name) for name in TRAITS} | {"docking": {"wanted": False, "since_s": 0}}


def open_widget(widget: Any, width: int, height: int, scale: float = 1.5) -> Any:
    return open_page(str(widget._esm), str(widget._css), widget.get_state(), width, height, scale)


def photograph_debugger(target: Path) -> None:
    """Show the step in which a late message removes an entry from a replicated log."""
    from tests.browser.debugger_page import STALE_READ

    names: dict[str, Any] = {"__name__": "__main__"}
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(run_cell(STALE_READ, names, Path(folder, "backup.py")))
    debugger = names["answer"].space_time().debugger()
    debugger.handle({"type": "analyse"})
    with open_widget(debugger, 1100, 700) as page:
        page.click("[data-act=late]")
        page.save(target)


def photograph_game(target: Path) -> None:
    """Show the landing page's register as a game, two moves before it fails."""
    player = counterexample().play()
    player.handle({"type": "go", "to": 4})
    with open_widget(player, 1100, 700) as page:
        page.click(".gd-row[data-current=true]")
        page.save(target)


def photograph_grade_table(target: Path) -> None:
    """Grade a lock that grants a permission while it is held."""
    lab = gs.lab("07")
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "turn.py")
        file.write_text(mistakes_of(lab.lab)[2].applied_to(lab.lab.reference.read_text(encoding="utf-8")), "utf-8")
        table = Table(lab.grade(str(file), seeds=1))
    with open_widget(table, 960, 900) as page:
        page.save(target)


class ViewRecording:
    """Collects all that the live view of a cluster sends to its page, with the times."""

    def __init__(self, cluster: Any) -> None:
        cluster.watch_sync(*SEEN, messages_per_s=SEEN_MESSAGES_A_S)
        self.cluster, self.updates, self._start_s = cluster, [], time.monotonic()
        self.view = PageController(cluster, self._add, show_values=True)
        self.traits = json.loads(json.dumps(traits_of(self.view)))

    def _add(self, update: dict[str, Any]) -> None:
        self.updates.append((time.monotonic() - self._start_s, json.loads(json.dumps(update))))

    def close(self) -> None:
        self._end_s = time.monotonic() - self._start_s
        self.view.close()

    def lose_node(self, fault: Callable[[], object]) -> None:
        """Write files before a fault, and after it until the cluster has recovered."""
        self.write_files(2, after={"ok"})
        fault()
        self.write_files(1.5, after={"ok", "gone"})

    def write_files(self, seconds: float, *, after: set[str]) -> None:
        """Write files until the view's status chips have just the looks ``after``, and then for ``seconds`` more."""
        deadline_s = time.monotonic() + 60
        while {look for look, _ in self.view.picture["chips"]} - {"busy"} != after:
            assert time.monotonic() < deadline_s, f"the view still says: {self.view.picture['story']}"
            self._write_file()
        deadline_s = time.monotonic() + seconds
        while time.monotonic() < deadline_s:
            self._write_file()

    def _write_file(self) -> None:
        number = len(self.updates)
        self.cluster.fs.write_sync(f"/photos/{number}.jpg", f"{number:8}".encode() * 5_000)
        self.look(0.25)

    def look(self, seconds: float) -> None:
        """Let time pass, and tell the view that it is in sight, so that it keeps drawing."""
        self.view.receive({"type": "sight", "view": "camera", "seen": True})
        self.cluster.sleep_sync(seconds)

    def open_page(self, width: int, height: int, scale: float) -> Any:
        return open_page(script(), style(), self.traits, width, height, scale)

    def play_to_the_end(self, page: WidgetPage) -> None:
        """Play until the last replicas are in flight. The early updates come at once, as their messages are gone."""
        frames = list(self.frames(0.2))
        del frames[max(index for index, (_, updates) in enumerate(frames[:-1]) if _has_copies(updates)) + 2 :]
        page.advance(0, [update for _, updates in frames[:-PLAYED_FRAMES] for update in updates])
        for time_s, updates in frames[-PLAYED_FRAMES:]:
            page.advance(time_s, updates)

    def frames(self, step_s: float) -> Iterator[tuple[float, list[Any]]]:
        """Yield the time of each frame, and the updates since the previous one."""
        for frame in range(int(self._end_s / step_s)):
            yield frame * step_s, [update for time_s, update in self.updates if int(time_s / step_s) == frame]


def _has_copies(updates: list[Any]) -> bool:
    return any(pulse[2] == "copy" for update in updates for pulse in update.get("message", {}).get("pulses", ()))


def photograph_live_view(target: Path) -> None:
    """Show five processes under load, after one has been killed and its replicas have been restored."""
    with gs.launch(5, db={"shards": 4}) as cluster, closing(ViewRecording(cluster)) as recording:
        cluster.fs.write_sync("/video/talk.mp4", random.Random(0).randbytes(2_900_000))
        recording.view.follow("/video/talk.mp4")
        recording.lose_node(lambda: cluster.faults.kill_sync("n2"))
    with recording.open_page(1100, 900, 1.5) as page:
        recording.play_to_the_end(page)
        page.save(target)


def photograph_classroom(target: Path) -> None:
    """Show a class of five students on the projector, after one of them has closed the laptop."""
    with ExitStack() as stack:
        room = gs.classroom(shards=4)
        stack.callback(room.stop_sync)
        students = {}
        for name in ("Anna", "Ben", "Chen", "Dora", "Emil"):
            students[name] = gs.join(room.short_code, name)
            stack.callback(students[name].close_sync)
        recording = stack.enter_context(closing(ViewRecording(room)))
        recording.lose_node(students["Chen"].close_sync)
    with recording.open_page(1280, 720, 1) as page:
        page.click(".gs-to-lecture")
        recording.play_to_the_end(page)
        save_screenshot(page.image(), target)


def film_live_view(target: Path) -> None:
    """Write an animated GIF of five processes: files, transactions, a crash with its repair, and a join as graphs."""
    with gs.launch(5, db={"shards": 8}) as cluster:
        cluster.db.create_container_sync("bank")
        for number in range(24):
            cluster.fs.write_sync(f"/notes/{number}.txt", f"note {number:3}" * 5_000)
        cluster.wait_settled_sync()
        with closing(ViewRecording(cluster)) as recording:
            recording.write_files(3, after={"ok"})
            recording.view.follow("alice, bob", container="bank")
            for amount in range(10):
                with cluster.db.transaction() as transfer:
                    transfer.set("bank", "alice", 100 - amount)
                    transfer.set("bank", "bob", amount)
                recording.look(0.4)
            recording.view.follow("/notes/7.txt")
            recording.look(1)
            victim = max(cluster.locate_file_sync("/notes/7.txt")["chunks"][0]["held"])
            cluster.faults.kill_sync(victim)
            cluster.wait_settled_sync()
            recording.look(2)
            recording.view.follow(victim)
            recording.look(2)
    frames = list(recording.frames(FRAME_S * SPEED))
    with recording.open_page(1000, 740, 1) as page:
        if target.suffix == ".png":
            return page.film(frames, target)
        images = page.images(frames, "body")
    graphs = film_join_as_graphs(*images[-1].size)
    graphs[-1].info = images[-1].info
    durations_s = [FRAME_S] * len(images) + [GRAPH_FRAME_S] * (len(graphs) - 1) + [4 * GRAPH_FRAME_S]
    return save_animation(images + graphs, target, durations_s)


def film_join_as_graphs(width: int, height: int) -> list[Image.Image]:
    """Return the frames of two graphs side by side, while a node joins: copies move, and its rumour is played."""
    with gs.simulate(5, seed=1, db={"shards": 4}) as cluster:
        write_sample_files(cluster)
        views = [cluster.view(kind) for kind in ("replicas", "gossip")]
        first = [traits_of(view) for view in views]
        moments = [[view.picture for view in views]]
        views[1].observe(lambda _: moments.append([view.picture for view in views]), "graph")
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        for view in views:
            view.refresh()
        rumour = views[1].walkthrough
        for view in views:
            view.close()
    moments = [list(same)[-1] for _, same in groupby(moments, key=lambda pictures: pictures[0]["sketches"])]
    joined = next(index for index, (_, gossip) in enumerate(moments) if gossip["news"] == moments[-1][1]["news"])
    moments += moments[-1:] * (joined + len(rumour["steps"]) - len(moments))
    columns: list[list[Image.Image]] = [[], []]
    for number, traits in enumerate(first):
        scale = width / 2 / WIDE_GRAPH_PX
        with open_page(script(), style(), traits | {"walkthrough": {}}, WIDE_GRAPH_PX, 900, scale) as page:
            page.driver.execute_script("window.setInterval = () => 0")  # The rumour advances only on request.
            for index, pictures in enumerate(moments):
                begun = {"walkthrough": rumour} if number and index == joined else {}
                page.advance(0, [{"traits": {"picture": pictures[number], **begun}}])
                if number and index > joined:
                    page.click(".gs-walk-next")
                page.driver.execute_script("document.getAnimations().forEach((one) => one.finish())")
                columns[number].append(page.image().crop((0, 0, width // 2, height)))
    return [side_by_side(images) for images in zip(*columns, strict=True)]


def write_sample_files(cluster: Any) -> None:
    for name in ("album", "diary", "essay", "letter", "map", "novel", "photo", "poem", "report", "song"):
        cluster.fs.write_sync(f"/{name}", name * 8000)
    cluster.wait_settled_sync()


def side_by_side(images: Sequence[Image.Image]) -> Image.Image:
    row = Image.new("RGB", (sum(image.width for image in images), max(image.height for image in images)), "white")
    for number, image in enumerate(images):
        row.paste(image, (number * image.width, 0))
    row.info = images[0].info
    return row


def reference_of(lab: str, name: str) -> PolicySource:
    return PolicySource(name, gs.lab(lab).lab.reference.read_text(encoding="utf-8"))


def leaders_in(view: Any) -> list[str]:
    return [node["id"] for node in view.picture["nodes"] if node["role"] == "leader"]


def one_leader_per_term(nodes: dict[str, Any]) -> bool:
    terms = [node.current_term for name, node in nodes.items() if node.leader == name]
    return len(terms) == len(set(terms))


def film_election(target: Path) -> None:
    """Write an animated GIF of lab 12's reference solution: a leader is elected, is killed, and is replaced."""
    frames: list[dict[str, Any]] = []
    with gs.simulate(5, protocol=reference_of("12", "Leader"), seed=3) as cluster, closing(cluster.view()) as view:
        cluster.always(one_leader_per_term)
        control = ProtocolControl(cluster)

        def film_frame() -> None:
            # The frames are stepped one by one, so that the film does not depend on the speed of this machine.
            control.advance_in_slow_motion(FRAME_S if control.in_flight() else FRAME_S / 2)
            view.pause()
            frames.append(view.picture | {"status": "live", "clock": view.picture["clock"] | {"playing": True}})

        for is_last in (False, True):
            while not leaders_in(view):
                assert len(frames) < 500, "no leader was elected"
                film_frame()
            for _ in range(20):
                film_frame()
            if not is_last:
                cluster.faults.kill_sync(leaders_in(view)[0])
                view.pause()
    with open_page(script(), style(), traits_of(view) | {"picture": frames[0]}, 900, 740, 1) as page:
        page.film([(number * FRAME_S, [{"traits": {"picture": one}}]) for number, one in enumerate(frames)], target)


def photograph_protocol_view(target: Path) -> None:
    """Show lab 13's reference solution with an isolated leader, whose last entry is never committed."""
    with gs.simulate(5, protocol=reference_of("13", "Log"), seed=1) as cluster, closing(cluster.view()) as view:

        def append(node: str, command: str, seconds: float) -> None:
            view.receive({"type": "request", "node": node, "text": f"append {command}"})
            view.step(seconds)

        view.step(2)
        (old,) = leaders_in(view)
        append(old, "a", 0.3)
        cluster.faults.isolate_sync(old)
        append(old, "b", 2)
        (new,) = set(leaders_in(view)) - {old}
        append(new, "c", 0.3)
        view.receive({"type": "request", "node": new, "text": "append d"})
        for _ in range(3):
            view.next_event()
        traits = traits_of(view)
    with open_page(script(), style(), traits, 1000, 780) as page:
        page.save(target)


def controls_in(file: Path) -> list[str]:
    """Return the labels of the controls that a screenshot, or one frame of an animation, shows."""
    with Image.open(file) as image:
        return json.loads(image.info["comment"])


def save_screenshot(image: Image.Image, target: Path) -> None:
    metadata = PngInfo()
    metadata.add_text("comment", image.info["comment"])
    image.save(target, optimize=True, pnginfo=metadata)


def photograph_graph_view(target: Path) -> None:
    """Show the echo algorithm while its spanning tree grows on Zachary's karate club."""
    from tests.support.view_gallery import Echo

    with (
        gs.simulate(Echo, nx.karate_club_graph(), seed=1, latency=[0.08, 0.1, 0.13]) as cluster,
        closing(cluster.view(color="depth", edges="parent", label=False)) as view,
    ):
        view.step(0.27)
        traits = traits_of(view)
    with open_page(script(), style(), traits, 1100, 800) as page:
        page.click(".gs-to-table")
        page.save(target)


def photograph_board(target: Path) -> None:
    """Show the board of nine processes, after one has been killed and its copies have been replaced."""
    with gs.launch(9, db={"shards": 4}) as cluster:
        write_sample_files(cluster)
        with closing(cluster.view(["ring", "replicas", "gossip"])) as board:
            traits = traits_of(board)
            updates: list[Any] = []
            board.send = lambda message: updates.append({"message": message})
            board.observe(lambda change: updates.append({"traits": {"picture": change["new"]}}), "picture")
            board.follow("n4")
            cluster.faults.kill_sync("n4")
            cluster.wait_settled_sync()
            board.refresh()
            shown = list(updates)
    with open_page(script(), style(), traits, 924, 700) as page:
        page.advance(1, shown)
        page.find(".gs-dot")  # The time bar is drawn after the picture.
        page.save(target)


def photograph_demonstration(target: Path) -> None:
    """Show the demonstration of PBFT when the primary executes the first write."""
    played = gs.demo(gs.algorithms.PBFT)
    played.autoplay = False
    frame = next(index for index, text in enumerate(played.headlines) if "knows of a quorum" in text)
    with open_widget(played, 1280, 800) as page:
        for _ in range(frame):
            page.click(".gs-film-next")
        page.save(target)


def film_demonstration(cls: type, target: Path) -> None:
    """Write an animated GIF of the player of a demonstration. A PNG file gets its first frame."""
    played = gs.demo(cls)
    played.autoplay = False
    played.continuous = True
    frames = frames_in(played.playback)[: DEMONSTRATION_FRAMES_MAX + 1]
    images = []
    durations_s = []
    with open_widget(played, 1200, 760, scale=1) as page:
        page.driver.execute_script("playFor(0)")
        for frame, following in pairwise(frames):
            is_moving = frame["picture"]["motion"]["flights"] and not following["picture"]["caption"]
            moves = MOVES if is_moving else 1
            for _ in range(moves):
                page.advance(0, [])
                images.append(page.image("body", margin_px=12))
                if target.suffix == ".png":
                    return save_screenshot(images[0], target)
                durations_s.append((following["t"] - frame["t"]) / moves)
                page.driver.execute_script("playFor(arguments[0])", 1000 * durations_s[-1])
    # The buttons of the figures vary, and the animation is compared with a PNG file of its first frame.
    images[-1].info["comment"] = images[0].info["comment"]
    return save_animation(images, target, durations_s)


def save_animation(images: list[Image.Image], target: Path, durations_s: Sequence[float] = ()) -> None:
    images = [image.crop((0, 0, *images[-1].size)) for image in images]
    # One palette for all frames lets the file store only the pixels that change.
    samples = [*images[:: len(images) // 6], images[-1]]
    sheet = Image.new("RGB", (images[0].width, images[0].height * len(samples)))
    for number, sample in enumerate(samples):
        sheet.paste(sample, (0, number * sample.height))
    palette = sheet.quantize(128, Image.Quantize.MAXCOVERAGE, kmeans=2)
    first, *rest = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    first.save(
        target,
        save_all=True,
        append_images=rest,
        duration=[round(1000 * seconds) for seconds in durations_s] or FRAME_S * 1000,
        loop=0,
        optimize=True,
        comment=images[-1].info["comment"],
    )
    assert target.stat().st_size < ANIMATION_SIZE_BYTES_MAX, f"{target} is too large for a README: film less"
