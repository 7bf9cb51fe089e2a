"""Reads Kafka's variable-length integers. The writer is `varint` in compat/bench_loads.py."""


def unsigned(data: bytes, at: int) -> tuple[int, int]:
    """Returns the value and the position after it."""
    value = shift = 0
    while data[at] & 0x80:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
    return value | data[at] << shift, at + 1


def signed(data: bytes, at: int) -> tuple[int, int]:
    """Like `unsigned`, for the zigzag encoding that records use."""
    value, at = unsigned(data, at)
    return (value >> 1) ^ -(value & 1), at
