"""Chooses strict mode."""

import os


def is_strict(option: bool | None) -> bool:
    """$OTTLA_STRICT decides if the option is None."""
    name, value = ("OTTLA_STRICT", os.environ.get("OTTLA_STRICT", "")) if option is None else ("strict", str(option))
    word = value.strip().lower()
    if word in ("1", "true", "yes", "on"):
        return True
    if word in ("", "0", "false", "no", "off"):
        return False
    raise ValueError(f"{name} is {value!r}: expected true, false, 1 or 0")
