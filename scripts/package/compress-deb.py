"""Compresses the files of a Debian package in place, with liblzma.

nfpm's own xz output is at least 10% larger, and dpkg before 1.21.18 cannot read zstd. deb(5) and ar(5) describe the format.
"""

import lzma
import sys
from pathlib import Path

HEAD = 60  # The size of a member's header. Bytes 0 to 15 hold its name, and bytes 48 to 57 hold its size.


def compress(package: bytes) -> bytes:
    out, rest = package[:8], package[8:]
    while rest:
        head, size = rest[:HEAD], int(rest[48:58])
        content, rest = rest[HEAD : HEAD + size], rest[HEAD + size + size % 2 :]
        if head[:16].rstrip(b" /") == b"data.tar":
            content = lzma.compress(content)
            head = b"data.tar.xz".ljust(16) + head[16:48] + str(len(content)).encode().ljust(10) + head[58:]
        out += head + content + b"\n" * (len(content) % 2)
    return out


path = Path(sys.argv[1])
path.write_bytes(compress(path.read_bytes()))
