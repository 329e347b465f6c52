"""Reads the frames of a saved film, as its player does. The website's gallery takes its thumbnails from them."""

import base64
import json
import re
import zlib


def applied(value, delta):
    if isinstance(delta, list):
        return delta[0]
    parts = dict(value) if isinstance(value, dict) else {str(index): item for index, item in enumerate(value)}
    for key, change in delta.items():
        if change == []:
            del parts[key]
        else:
            parts[key] = applied(parts.get(key), change)
    if isinstance(value, dict):
        return parts
    return [parts[str(index)] for index in range(parts.get("length", len(value)))]


def frames_in(deltas):
    found = [{}]
    for delta in deltas:
        found.append(applied(found[-1], delta))
    return found[1:]


def frames_in_html(page):
    data = re.search(r'^showFilmPage\("([^"]*)"', page, re.MULTILINE)[1]
    return frames_in(json.loads(zlib.decompress(base64.b64decode(data)))["playback"])
