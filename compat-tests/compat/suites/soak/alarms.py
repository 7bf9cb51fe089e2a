"""Finds signs that a node has acted on corruption or lost records. A soak run causes neither.

The critical alerts about availability are left out. They fire after a minute, so the machine's speed would decide.
"""

import os
import re
from pathlib import Path

# The series of the alerts OttlaReplicaDamaged and OttlaCommittedRecordsAtRisk, and the counters of losses and repairs.
SERIES = (
    "ottla_damaged_replicas",
    "ottla_truncations_refused_total",
    "ottla_truncations_set_aside_total",
    "ottla_log_losses_found_total",
    "ottla_repairs_total",
)
# The log also shows what has no counter, and what happens while a node shuts down.
MESSAGES = (
    "are lost on this replica",
    "has lost offsets",
    "Repaired offsets",
    "is copied again",
    "Not truncating",
    "aside-* file",
    "Setting all segments aside",
)
LOG_PATTERN = "|".join(map(re.escape, MESSAGES))


def in_metrics(page: str) -> list[str]:
    """Returns the series that are not zero. A missing one counts too, so that a rename cannot disable the check."""
    values = dict(re.findall(r"(?m)^(\w+) (\S+)$", page))
    return [f"{name} is {values.get(name, 'missing')}" for name in SERIES if name not in values or float(values[name])]


def aside_files(directory: Path) -> list[str]:
    # os.walk skips the directories that are removed meanwhile.
    return [f"{path}/{name}" for path, _, names in os.walk(directory) for name in names if name.startswith("aside-")]
