"""Chooses the module for this operating system."""

import sys

if sys.platform == "win32":
    from . import _windows as system
else:
    from . import _unix as system

__all__ = ["system"]
