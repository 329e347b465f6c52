"""Directory listings over HTTP: paginated JSON, or an HTML page for browsers and programs that follow links."""

from __future__ import annotations

from html import escape
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import quote

from aiohttp import web

from gostore.common.hlc import stamp_wall_ms
from gostore.common.system.env import Env
from gostore.store.api.listing_entries import LIST_LIMIT_MAX
from gostore.store.fs.filesystem import FileSystem
from gostore.store.fs.header import Header
from gostore.store.fs.rest import query
from gostore.store.fs.rest.connection_limits import BoundedServer
from gostore.store.fs.rest.html_template import page_end, page_start
from gostore.store.fs.rest.problems import begin

LISTED: Final = 100
"""Default number of entries per page of a JSON directory listing."""
FOLLOWERS: Final = ("wget/", "rclone/")
"""User-Agent prefixes of programs that follow links. They get HTML listings, as from any web server."""


def wants_html(request: web.BaseRequest) -> bool:
    """Return whether to list a directory as HTML: if the client requests HTML, or is a program that follows links."""
    wanted = query.choice(request, "format", ("", "json", "html"))
    if wanted:
        return wanted == "html"
    if request.rel_url.query.get("part") == "head":  # for a directory, this returns its header and entries as JSON
        return False
    accept = request.headers.get("Accept", "").lower()
    if "text/html" in accept:
        return True
    return "json" not in accept and request.headers.get("User-Agent", "").lower().startswith(FOLLOWERS)


async def list_directory(
    env: Env, fs: FileSystem, server: BoundedServer, request: web.BaseRequest, header: Header
) -> web.StreamResponse:
    """Respond with a directory listing as HTML or JSON. ``?start=`` and ``?limit=`` select a page of JSON."""
    limit = query.number(request, "limit", LISTED, 1, LIST_LIMIT_MAX)
    start = request.rel_url.query.get("start", "")
    if wants_html(request):
        return await _html(env, fs, server, request, header)
    page = await fs.tree.children(header.path, start, limit)
    body = {
        **header.to_wire(),
        "children": [child.to_child() for child in page.children],
        "next_start": page.next_start,
    }
    response = web.json_response(body, headers={"Vary": "Accept, User-Agent", "Cache-Control": "private, no-cache"})
    if page.next_start is not None:
        following = f"{quote(header.path)}?start={quote(page.next_start, safe='')}&limit={limit}"
        if "format" in request.rel_url.query:
            following += "&format=json"
        response.headers["Link"] = f'<{following}>; rel="next"'
    return response


async def _html(
    env: Env, fs: FileSystem, server: BoundedServer, request: web.BaseRequest, header: Header
) -> web.StreamResponse:
    """Stream an HTML page with all entries of a directory, sending each page of entries as it is read."""
    if not request.rel_url.raw_path.endswith("/"):  # links are relative to the directory
        query_string = request.rel_url.raw_query_string
        location = f"{quote(header.path)}/" + (f"?{query_string}" if query_string else "")
        return web.Response(status=HTTPStatus.PERMANENT_REDIRECT, headers={"Location": location, "Vary": "Accept"})
    nonce = f"{env.rng.getrandbits(96):024x}"
    policy = (
        f"default-src 'none'; connect-src 'self'; img-src data:; style-src 'nonce-{nonce}'; "
        f"script-src 'nonce-{nonce}'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )
    response = web.StreamResponse(
        headers={
            "Content-Type": "text/html; charset=utf-8",
            "Content-Security-Policy": policy,
            "Vary": "Accept, User-Agent",
            "Cache-Control": "private, no-cache",
        }
    )
    page = await fs.tree.children(header.path)
    await begin(request, response)
    if request.method == "HEAD":
        return response

    async def write(text: str) -> None:
        with server.waiting(request):
            await response.write(text.encode())

    await write(page_start(escape(header.path), nonce, up=header.path != "/"))
    while True:
        await write("".join(_row(child) for child in page.children))
        if page.next_start is None:
            break
        page = await fs.tree.children(header.path, page.next_start)
    await write(page_end(nonce))
    await response.write_eof()
    return response


def _row(child: Header) -> str:
    slash = "/" if child.is_directory else ""
    size: Any = "" if child.is_directory else f"{child.size:,}"
    # Prefix "./", or a name with a colon would be parsed as a URL scheme.
    link = f'<a href="./{quote(child.name, safe="")}{slash}">{escape(child.name)}{slash}</a>'
    kind = "directory" if child.is_directory else child.type
    time = f'<time data-ms="{stamp_wall_ms(child.mtime)}"></time>'
    return f"<tr><td>{link}</td><td>{size}</td><td>{time}</td><td>{escape(kind)}</td></tr>\n"
