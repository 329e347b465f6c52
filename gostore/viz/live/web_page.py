"""The live view as a standalone web page, for clusters without a notebook (``gostore up``).

The page uses the widget's front end, fed by server-sent events (HTML Living Standard, section 9.2). These carry the
widget's traits whenever they change, and its messages. The page is served on the loopback
interface, under an unguessable path.
"""

from __future__ import annotations

import asyncio
import json
import secrets
from typing import Any, Final, Self

from aiohttp import web

from gostore.clusters import SEEN, Testbed
from gostore.viz.assets import script, style
from gostore.viz.live.control.controller import TRAITS
from gostore.viz.live.page_controller import PageController

HOST: Final = "127.0.0.1"
READERS_MAX: Final = 16
BACKLOG_MAX: Final = 64
"""Maximum number of messages queued for a slow browser. Beyond it the connection is closed; the browser then reconnects
and receives the whole state.
"""

BODY_SIZE_BYTES_MAX: Final = 8 * 1024

_HTML: Final = """<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>GoStore</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,"><link rel="stylesheet" href="view.css">
<style>:root { color-scheme: light dark }
body { margin: 0; padding: 12px; font-family: system-ui, sans-serif }</style></head>
<body><div id="view"></div><script type="module">
import view from "./view.js";
const state = {}, handlers = {};
const model = {
  get: (name) => state[name],
  set: (name, value) => { state[name] = value; },
  save_changes: () => {},
  on: (name, handler) => { (handlers[name] ??= []).push(handler); },
  off: (name, handler) => { handlers[name] = (handlers[name] ?? []).filter((h) => h !== handler); },
  send: (content) => { fetch("message", { method: "POST", body: JSON.stringify(content) }); },
};
const tell = (name, value) => (handlers[name] ?? []).forEach((handler) => handler(value));
let shown = false;
// A browser connects again after a lost connection, but never after an answer such as 503.
const connect = () => {
  const events = new EventSource("events");
  events.onmessage = receive;
  events.onopen = () => { model.remedy = ""; };
  events.onerror = () => {
    model.remedy = "Check that gostore up is running, and open the address that it prints.";
    if (events.readyState === EventSource.CLOSED) setTimeout(connect, 3000);
  };
};
const receive = ({ data }) => {
  const { traits, message } = JSON.parse(data);
  for (const [name, value] of Object.entries(traits ?? {})) {
    state[name] = value;
    if (shown) tell(`change:${name}`, value);
  }
  if (!shown && state.picture && state.ring) {
    shown = true;
    view.render({ model, el: document.getElementById("view") });
  }
  if (shown && message) tell("msg:custom", message);
};
connect();
</script></body></html>
"""


class LiveViewServer:
    """An HTTP server for the live view: ``async with LiveViewServer(cluster) as server: server.url``.

    The server runs on the event loop that enters the context. With ``show_values``, anyone who has the address can
    follow any key, and so read its value.
    """

    def __init__(self, source: Testbed, *, show_values: bool = False) -> None:
        self._shows_values = show_values
        self._source = source
        self._secret = secrets.token_urlsafe(12)
        self._readers: dict[asyncio.Queue[str | None], None] = {}
        self.url = ""

    async def __aenter__(self) -> Self:
        self._loop = asyncio.get_running_loop()
        await asyncio.to_thread(self._source.run, self._source.feed.add(SEEN))  # on the cluster's own loop
        self._view = await asyncio.to_thread(
            PageController, self._source, self._publish, show_values=self._shows_values
        )
        app = web.Application(client_max_size=BODY_SIZE_BYTES_MAX)
        base = f"/{self._secret}"
        app.add_routes(
            [
                web.get(f"{base}/", self._index),
                web.get(f"{base}/view.{{ending:js|css}}", self._static),
                web.get(f"{base}/events", self._events),
                web.post(f"{base}/message", self._message),
            ]
        )
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=1.0)
        await self._runner.setup()
        await web.TCPSite(self._runner, HOST, 0).start()
        self.url = f"http://{HOST}:{self._runner.addresses[0][1]}{base}/"
        return self

    async def __aexit__(self, *_: object) -> None:
        self._broadcast(None)
        await self._runner.cleanup()
        await asyncio.to_thread(self._view.close)

    def _publish(self, what: dict[str, Any]) -> None:
        """Queue a live view update for all connected browsers. It is called from the view's threads."""
        if self._readers and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._broadcast, json.dumps(what))

    def _broadcast(self, line: str | None) -> None:
        for queue in list(self._readers):
            _put(queue, line)

    async def _index(self, _: web.Request) -> web.Response:
        return web.Response(text=_HTML, content_type="text/html")

    async def _static(self, request: web.Request) -> web.Response:
        if request.match_info["ending"] == "js":
            return web.Response(text=script(), content_type="text/javascript")
        return web.Response(text=style(), content_type="text/css")

    async def _message(self, request: web.Request) -> web.Response:
        try:
            content = await request.json()
        except ValueError:
            raise web.HTTPBadRequest(text="expected JSON") from None
        await asyncio.to_thread(self._view.receive, content)
        return web.Response(status=204)

    async def _events(self, request: web.Request) -> web.StreamResponse:
        if len(self._readers) >= READERS_MAX:
            raise web.HTTPServiceUnavailable(text=f"{READERS_MAX} pages are open already; close one of them")
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream", "Cache-Control": "no-store"})
        await response.prepare(request)
        queue: asyncio.Queue[str | None] = asyncio.Queue(BACKLOG_MAX)
        self._readers[queue] = None
        try:
            first = {"traits": {name: getattr(self._view, name) for name in TRAITS}}
            line: str | None = json.dumps(first)
            while line is not None:
                await response.write(f"data: {line}\n\n".encode())
                line = await queue.get()
        except ConnectionError:
            pass  # the page was closed
        finally:
            self._readers.pop(queue, None)
        return response


def _put(queue: asyncio.Queue[str | None], line: str | None) -> None:
    if queue.full():
        while not queue.empty():
            queue.get_nowait()
        line = None
    queue.put_nowait(line)
