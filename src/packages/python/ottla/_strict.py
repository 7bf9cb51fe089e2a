"""Chooses strict mode, and keeps the broker's notice that recommends it."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass

_NOTICE_LINE = re.compile(r"^\[[^\]\n]*\] INFO (.*) \(ottla\.strict\)$", re.MULTILINE)


def is_strict(option: bool | None) -> bool:
    """$OTTLA_STRICT decides if the option is None."""
    name, value = ("OTTLA_STRICT", os.environ.get("OTTLA_STRICT", "")) if option is None else ("strict", str(option))
    word = value.strip().lower()
    if word in ("1", "true", "yes", "on"):
        return True
    if word in ("", "0", "false", "no", "off"):
        return False
    raise ValueError(f"{name} is {value!r}: expected true, false, 1 or 0")


@dataclass
class Notice:
    """The first notice that a client received a response which is more lenient than Kafka's."""

    text: str = ""

    def find_in(self, log: str) -> None:
        if not self.text and (found := _NOTICE_LINE.search(log)):
            self.text = f"ottla: {found[1]}"


NOTICE = Notice()
