"""Provides LIEF, the library that parses ELF, PE and Mach-O files."""

import functools
import importlib
import sys
from typing import Any

from . import cache

LIEF = "lief==1.0.0"


class FormatError(Exception):
    """The file is not a program for the expected platform, or is truncated."""


@functools.cache
def lief() -> Any:
    """Imports LIEF from the cache, where the first call installs it.

    Its parsers return whatever they can read of a truncated file, so callers must check for truncation.
    """
    python = f"--python-version={sys.version_info.major}.{sys.version_info.minor}"
    sys.path.insert(0, str(cache.ensure("lief", [LIEF, python], lambda path: cache.pip_install(LIEF, path, python))))
    module = importlib.import_module("lief")
    module.logging.disable()
    return module
