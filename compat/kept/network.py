"""Gives the check a network of its own.

The programs of the manual use rollcall's default ports, and stored data has addresses that an EDS server contacts. In a
network namespace, neither can reach a fleet that runs on this machine.
"""

import ctypes
import fcntl
import os
import socket
import struct
import sys
from pathlib import Path

# From Linux's headers. Python has os.unshare only from 3.12 on.
CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def isolate() -> None:
    """Moves this process to a namespace that has only loopback. The process must not have started a thread yet."""
    user, group = os.geteuid(), os.getegid()
    try:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if user else 0)) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        if user:
            Path("/proc/self/setgroups").write_text("deny")
            Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
            Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
            Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_text("0")  # A bootstrap listens on port 443.
        with socket.socket() as control:
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    except OSError as error:
        sys.exit(f"cannot create a network namespace ({error}): run the check as root, or allow user namespaces")
