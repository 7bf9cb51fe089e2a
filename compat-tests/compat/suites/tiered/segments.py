"""Decodes enough of `__remote_log_metadata` to determine which objects a store must have."""

import base64
import struct
from dataclasses import dataclass

TOPIC = "__remote_log_metadata"
STATES = ["COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED", "DELETE_SEGMENT_FINISHED"]
STARTED, FINISHED, DELETING, _ = STATES
MARKED = "DELETE_PARTITION_MARKED"
SUFFIXES = (".log", ".indexes", ".rsm-manifest")
ID_CHARACTERS = 22


@dataclass
class Event:
    value: bytes
    folder: str
    id: str
    state: str
    # Only a segment's first metadata record has its start offset and size.
    start_offset: int | None = None
    size: int = 0

    def name(self, suffix: str) -> str:
        """Returns the name of an object in Aiven's layout."""
        return f"{self.folder}/{self.start_offset:020}-{self.id}{suffix}"

    def is_of(self, topic: str) -> bool:
        return topic_of(f"{self.folder}/") == topic


def decode(value: bytes) -> Event:
    """Decodes a metadata record. Assumes a topic name under 127 bytes and fewer than 127 leader epochs."""
    kind, at = value[1], 3 + value[3]
    if kind == 2:
        topic_id, partition = struct.unpack_from(">16si", value, at)
        return Event(value, f"{value[4:at].decode()}-{text(topic_id)}/{partition}", "", MARKED)
    topic_id, partition, _, id, _ = struct.unpack_from(">16siB16sB", value, at)
    folder, at = f"{value[4:at].decode()}-{text(topic_id)}/{partition}", at + 38
    if kind == 0:
        start_offset, epochs = struct.unpack_from(">q28xB", value, at)
        (size,) = struct.unpack_from(">i", value, at + 37 + 13 * (epochs - 1))
        return Event(value, folder, text(id), STARTED, start_offset, size)
    # The state is the last field, and no tagged ones follow.
    return Event(value, folder, text(id), STATES[value[-2]])


def text(id: bytes) -> str:
    return base64.urlsafe_b64encode(id).decode().rstrip("=")


def in_state(events: list[Event], state: str) -> list[Event]:
    """Returns the first record of each segment whose latest record has this state."""
    states = {event.id: event.state for event in events}
    return [event for event in events if event.start_offset is not None and states[event.id] == state]


def objects(events: list[Event]) -> list[str]:
    return [event.name(suffix) for event in in_state(events, FINISHED) for suffix in SUFFIXES]


def topic_of(name: str) -> str:
    return name.split("/")[-3][: -ID_CHARACTERS - 1]


def start_of(name: str) -> int:
    return int(name.split("/")[-1][:20])
