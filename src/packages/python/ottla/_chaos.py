"""Chooses the chaos settings of a broker from its options, $OTTLA_CHAOS and $OTTLA_CHAOS_ONLY."""

import os
import re
import secrets
from collections.abc import Iterable
from dataclasses import dataclass

_SEED_MAX = 2**32 - 1
# All brokers of a process share the random seed, so that one value repeats a test that uses several.
_RANDOM_SEED = secrets.randbelow(999_999) + 1
_ON = ("true", "yes", "on")
_OFF = ("false", "no", "off", "0")


class NoFaultWarning(UserWarning):
    """A broker ran with chaos, but stopped without having injected a fault."""


@dataclass(frozen=True)
class Chaos:
    """The package chooses the seed, so that it survives a restart and is known while the broker is down."""

    seed: int
    # A comma-separated list, or empty for the default kinds.
    kinds: str

    def flags(self) -> list[str]:
        return [f"--chaos={self.seed}", *([f"--chaos-only={self.kinds}"] if self.kinds else [])]

    def how_to_repeat(self) -> str:
        kinds = f" OTTLA_CHAOS_ONLY={self.kinds}" if self.kinds else ""
        return f"To repeat this run, set OTTLA_CHAOS={self.seed}{kinds}"


def choose_chaos(chaos: bool | int | None, only: Iterable[str] | None) -> Chaos | None:
    """Returns None if chaos is off. The variables supply whatever the options leave open."""
    option = "" if chaos is None else _checked("chaos", str(chaos))
    variable = _checked("OTTLA_CHAOS", os.environ.get("OTTLA_CHAOS", ""))
    own_kinds = only if isinstance(only, str) else ",".join(only or [])
    kinds = (own_kinds or os.environ.get("OTTLA_CHAOS_ONLY", "")).replace(" ", "")
    switch = option or (own_kinds and "on") or variable or (kinds and "on") or "off"
    if switch in _OFF:
        return None
    return Chaos(_seed_in(option) or _seed_in(variable) or _RANDOM_SEED, kinds)


def _checked(name: str, value: str) -> str:
    word = value.strip().lower()
    if word not in ("", *_ON, *_OFF) and not _seed_in(word):
        raise ValueError(f"{name} is {value!r}: expected true, false, or a seed from 1 to {_SEED_MAX}")
    return word


def _seed_in(word: str) -> int:
    """Returns 0 if the word is not a seed."""
    return int(word) if re.fullmatch(r"[0-9]{1,10}", word) and int(word) <= _SEED_MAX else 0
