"""Reads raw responses, for tests that no client library can serve."""

import struct
from collections.abc import Callable
from typing import TypeVar

from . import varint

T = TypeVar("T")


class Response:
    """Reads the fields of a response in a flexible version, in order."""

    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def numbers(self, layout: str) -> tuple[int, ...]:
        values = struct.unpack_from(f">{layout}", self.data, self.at)
        self.at += struct.calcsize(f">{layout}")
        return values

    def varint(self) -> int:
        value, self.at = varint.unsigned(self.data, self.at)
        return value

    def take(self, length: int) -> bytes:
        self.numbers(f"{length}x")
        return self.data[self.at - length : self.at]

    def string(self) -> str:
        return self.take(max(0, self.varint() - 1)).decode()

    def ids(self) -> tuple[int, ...]:
        return self.numbers(f"{self.varint() - 1}i")

    def structs(self, read_one: Callable[[], T]) -> list[T]:
        items = []
        for _ in range(self.varint() - 1):
            items.append(read_one())
            self.tags()
        return items

    def tags(self) -> dict[int, bytes]:
        return {self.varint(): self.take(self.varint()) for _ in range(self.varint())}
