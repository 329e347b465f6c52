"""A fixed table of MIME types and their file name extensions, as registered with IANA or in general use.

Python's own table changes between versions, and the nodes of one cluster may run different versions.
"""

from __future__ import annotations

import posixpath
from typing import Final

LINK_TYPE: Final = "inode/symlink"
"""The MIME type under which a symbolic link is stored. The file's content is the link's target."""

DEFAULT_TYPE: Final = "application/octet-stream"
DIRECTORY_TYPE: Final = "inode/directory"

ASCII: Final = "us-ascii"
"""The charset recorded for pure ASCII text. It is stored because later appends need it, but hidden from clients."""

SUFFIXES: Final = {
    "application/gzip": ".gz .svgz .taz .tgz .tz",
    "application/json": ".json",
    "application/manifest+json": ".webmanifest",
    "application/msword": ".doc .dot .wiz",
    "application/n-quads": ".nq",
    "application/n-triples": ".nt",
    "application/octet-stream": ".a .bin .dll .exe .o .obj .so",
    "application/oda": ".oda",
    "application/pdf": ".pdf",
    "application/pkcs7-mime": ".p7c",
    "application/postscript": ".ai .eps .ps",
    "application/toml": ".toml",
    "application/trig": ".trig",
    "application/vnd.apache.parquet": ".parquet",
    "application/vnd.apple.mpegurl": ".m3u .m3u8",
    "application/vnd.ms-excel": ".xlb .xls",
    "application/vnd.ms-powerpoint": ".pot .ppa .pps .ppt .pwz",
    "application/wasm": ".wasm",
    "application/x-bcpio": ".bcpio",
    "application/x-brotli": ".br",
    "application/x-bzip2": ".bz2 .tbz2",
    "application/x-compress": ".Z",
    "application/x-cpio": ".cpio",
    "application/x-csh": ".csh",
    "application/x-dvi": ".dvi",
    "application/x-gtar": ".gtar",
    "application/x-hdf": ".hdf",
    "application/x-hdf5": ".h5",
    "application/x-ipynb+json": ".ipynb",
    "application/x-latex": ".latex",
    "application/x-mif": ".mif",
    "application/x-netcdf": ".cdf .nc",
    "application/x-pkcs12": ".p12 .pfx",
    "application/x-pn-realaudio": ".ram",
    "application/x-python-code": ".pyc .pyo",
    "application/x-sh": ".sh",
    "application/x-shar": ".shar",
    "application/x-shockwave-flash": ".swf",
    "application/x-sv4cpio": ".sv4cpio",
    "application/x-sv4crc": ".sv4crc",
    "application/x-tar": ".tar",
    "application/x-tcl": ".tcl",
    "application/x-tex": ".tex",
    "application/x-texinfo": ".texi .texinfo",
    "application/x-troff": ".roff .t .tr",
    "application/x-troff-man": ".man",
    "application/x-troff-me": ".me",
    "application/x-troff-ms": ".ms",
    "application/x-ustar": ".ustar",
    "application/x-wais-source": ".src",
    "application/x-xz": ".txz .xz",
    "application/xml": ".rdf .wsdl .xpdl .xsl",
    "application/yaml": ".yaml",
    "application/zip": ".zip",
    "audio/3gpp": ".3gp .3gpp",
    "audio/3gpp2": ".3g2 .3gpp2",
    "audio/aac": ".aac .adts .ass .loas",
    "audio/basic": ".au .snd",
    "audio/mpeg": ".mp2 .mp3",
    "audio/opus": ".opus",
    "audio/x-aiff": ".aif .aifc .aiff",
    "audio/x-pn-realaudio": ".ra",
    "audio/x-wav": ".wav",
    "image/avif": ".avif",
    "image/bmp": ".bmp",
    "image/gif": ".gif",
    "image/heic": ".heic",
    "image/heif": ".heif",
    "image/ief": ".ief",
    "image/jpeg": ".jpe .jpeg .jpg",
    "image/png": ".png",
    "image/svg+xml": ".svg",
    "image/tiff": ".tif .tiff",
    "image/vnd.microsoft.icon": ".ico",
    "image/webp": ".webp",
    "image/x-cmu-raster": ".ras",
    "image/x-portable-anymap": ".pnm",
    "image/x-portable-bitmap": ".pbm",
    "image/x-portable-graymap": ".pgm",
    "image/x-portable-pixmap": ".ppm",
    "image/x-rgb": ".rgb",
    "image/x-xbitmap": ".xbm",
    "image/x-xpixmap": ".xpm",
    "image/x-xwindowdump": ".xwd",
    "message/rfc822": ".eml .mht .mhtml .nws",
    "text/css": ".css",
    "text/csv": ".csv",
    "text/html": ".htm .html",
    "text/javascript": ".js .mjs",
    "text/markdown": ".markdown .md",
    "text/n3": ".n3",
    "text/plain": ".bat .c .h .ksh .pl .srt .txt",
    "text/richtext": ".rtx",
    "text/rtf": ".rtf",
    "text/tab-separated-values": ".tsv",
    "text/vtt": ".vtt",
    "text/x-python": ".py",
    "text/x-rst": ".rst",
    "text/x-setext": ".etx",
    "text/x-sgml": ".sgm .sgml",
    "text/x-vcard": ".vcf",
    "text/xml": ".xml",
    "video/mp4": ".mp4",
    "video/mpeg": ".m1v .mpa .mpe .mpeg .mpg",
    "video/quicktime": ".mov .qt",
    "video/webm": ".webm",
    "video/x-msvideo": ".avi",
    "video/x-sgi-movie": ".movie",
}
"""Maps each MIME type to its file name extensions, separated by spaces."""

_TYPES: Final = {suffix: type_ for type_, suffixes in SUFFIXES.items() for suffix in suffixes.split()}


def guess_type(path: str) -> str:
    """Return the MIME type for a path's last extension, or "" if it is unknown. ``data.csv.gz`` is gzip, not text."""
    suffix = posixpath.splitext(path)[1]
    return _TYPES.get(suffix) or _TYPES.get(suffix.lower(), "")  # .Z is not .z
