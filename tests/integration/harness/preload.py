"""Paths for LD_PRELOAD, which splits its value at spaces and has no way to quote them."""
import functools
import os
import pathlib


@functools.cache
def preload_path(library: pathlib.Path) -> str:
    """A path without spaces. It is valid for programs of the same user while this process runs."""
    return f"/proc/{os.getpid()}/fd/{os.open(library, os.O_RDONLY)}" if " " in str(library) else str(library)
