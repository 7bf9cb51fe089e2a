"""oracle.py PROGRAM CASES SEED: compares the results of the example `protobuf_oracle` with protoc and Python's runtime.

Prints JSON: how often each thing was seen, and for each check how often it ran and its first failure.
"""

import base64
import json
import struct
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import grpc_tools.protoc
import records
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from schemas import Schema

PACKAGES = Path(grpc_tools.__file__).parents[1]
INCLUDED = PACKAGES / "grpc_tools" / "_proto"
Files = dict[str, str]


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def protoc(files: Files) -> list[Any] | None:
    """The descriptors of the last file and its imports, with that one last; None if protoc rejects it."""
    with tempfile.TemporaryDirectory(prefix="ottla-protoc-") as scratch:
        for name, text in files.items():
            Path(scratch, name).parent.mkdir(parents=True, exist_ok=True)
            Path(scratch, name).write_text(text, encoding="utf-8")
        out = Path(scratch, "out")
        paths = [f"-I{path}" for path in (scratch, INCLUDED, PACKAGES)]
        if grpc_tools.protoc.main(
            ["protoc", *paths, "--include_imports", "--retain_options", f"-o{out}", [*files][-1]]
        ):
            return None
        return list(descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file)


def loaded(descriptors: list[Any]) -> Any:
    pool = descriptor_pool.DescriptorPool()
    for descriptor in descriptors:
        pool.Add(descriptor)
    return pool


def messages(declared: Any, scope: str, path: tuple[int, ...] = ()) -> Iterator[tuple[str, tuple[int, ...], Any]]:
    for index, message in enumerate(declared):
        name = f"{scope}.{message.name}".lstrip(".")
        yield name, (*path, index), message
        yield from messages(message.nested_type, name, (*path, index))


def comparable(data: bytes, pool: Any) -> Any:
    """Normalizes a descriptor: parses custom options, and drops the name and spellings that text does not determine."""
    try:
        kind = message_factory.GetMessageClass(pool.FindMessageTypeByName("google.protobuf.FileDescriptorProto"))
    except KeyError:
        kind = descriptor_pb2.FileDescriptorProto
    file = kind.FromString(data)
    file.ClearField("name")
    for method in (method for service in file.service for method in service.method if not method.options.ByteSize()):
        method.ClearField("options")
    for _, _, message in messages(file.message_type, ""):
        for field in message.field:
            if field.default_value and field.type in (field.TYPE_FLOAT, field.TYPE_DOUBLE):
                width = "f" if field.type == field.TYPE_FLOAT else "d"
                field.default_value = struct.pack(width, float(field.default_value)).hex()
    return file


def unordered(file: Any) -> Any:
    """Ignores order, because printed text puts oneofs after the fields, which can reorder maps and groups."""
    for _, _, message in list(messages(file.message_type, ""))[::-1]:
        message.field.sort(key=lambda field: field.number)
        groups = {field.type_name.split(".")[-1] for field in message.field if field.type == field.TYPE_GROUP}
        implied = [one for one in message.nested_type if one.options.map_entry or one.name in groups]
        contents = sorted((one.name, one.SerializeToString()) for one in implied)
        for position, (_, content) in zip(implied, contents, strict=True):
            position.ParseFromString(content)
    return file


def has_leading_entry(file: Any) -> bool:
    """Whether the entry of a map comes before another nested message."""
    orders = [[one.options.map_entry for one in it.nested_type] for _, _, it in messages(file.message_type, "")]
    return any(order != sorted(order) for order in orders)


def plain(value: Any) -> Any:
    """Rounds floats for comparison. Python prints at least six digits, and Ottla the fewest that round-trip."""
    if isinstance(value, dict):
        return {key: plain(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [plain(inner) for inner in value]
    return float(f"{value:.7g}") if isinstance(value, float) else value


class Oracle:
    def __init__(self, program: subprocess.Popen[str]) -> None:
        self.program = program
        self.counts: Counter[str] = Counter()
        self.checks: Counter[str] = Counter()
        self.failures: dict[str, str] = {}

    def check(self, name: str, good: object, *evidence: object) -> bool:
        self.checks[name] += 1
        if not good:
            self.failures.setdefault(name, "\n-----\n".join(f"{one!s:.6000}" for one in evidence))
        return bool(good)

    def ask(self, files: Files, **more: object) -> Any:
        assert self.program.stdin and self.program.stdout
        print(json.dumps({**question(files), **more}), file=self.program.stdin, flush=True)
        return json.loads(self.program.stdout.readline())

    def forms(self, files: Files) -> list[Any] | None:
        """Compares our forms of a schema with protoc's. If it is valid, returns the descriptors, with ours last."""
        name, text = [*files.items()][-1]
        descriptors, answer = protoc(files), self.ask(files)
        # As Confluent's registry does, we accept some schemas that protoc rejects.
        if descriptors is None:
            self.counts["invalid schemas"] += "error" in answer
            return None
        self.counts["valid schemas"] += 1
        if not self.check("we accept what protoc accepts", "error" not in answer, text, answer):
            return None
        pool, theirs = loaded(descriptors), descriptors[-1].SerializeToString()
        ours = base64.b64decode(answer["serialized"])
        self.check(
            "our descriptor equals protoc's",
            comparable(ours, pool) == comparable(theirs, pool),
            text,
            comparable(ours, pool),
        )
        second = self.ask({**files, name: encoded(theirs)})
        # protoc rejects an explicit map entry. A descriptor's text has one if another message follows the entry.
        is_written_out = has_leading_entry(descriptors[-1])
        self.check(
            "an entry stays written out if another message follows it",
            ("option map_entry = true;" in second.get("stored", "")) == is_written_out,
            text,
            second,
        )
        for form in () if is_written_out else ("identity", "normalized"):
            self.check(
                "protoc's descriptor is the same schema as its text",
                second.get(form) == answer[form],
                answer[form],
                second.get(form, second),
            )
        expected = unordered(comparable(theirs, pool))
        self.check(
            "a descriptor comes back from its stored text",
            unordered(comparable(base64.b64decode(second.get("serialized", "")), pool)) == expected,
            text,
            second,
        )
        for printed in [answer["stored"]] if is_written_out else [answer["stored"], second.get("stored", "")]:
            again = protoc({**files, name: printed})
            is_same = again and unordered(comparable(again[-1].SerializeToString(), pool)) == expected
            self.check("protoc compiles our text to the same descriptor", is_same, text, printed)
        again = protoc({**files, name: answer["normalized"]})
        self.check("protoc compiles our normalized text", again, answer["normalized"])
        return [*descriptors[:-1], descriptor_pb2.FileDescriptorProto.FromString(ours)]

    def pair(self, random: Random) -> None:
        first = Schema(random)
        files = [first.files(), first.changed(random).files()]
        descriptors = [self.forms(one) for one in files]
        if descriptors[0] and descriptors[1]:
            pools = [loaded(descriptors[0]), loaded(descriptors[1])]
            for writer, own in enumerate([descriptors[0][-1], descriptors[1][-1]]):
                written = self.written(random, own, pools[writer], files[writer])
                self.compare(written, files[writer], files[1 - writer], pools[1 - writer])

    def written(self, random: Random, file: Any, pool: Any, files: Files) -> list[Any]:
        """Generates records for each message type, and also checks their decoding."""
        written, decodable, payloads = [], [], []
        declarations = list(messages(file.message_type, file.package))
        # Printed text may reorder groups, so they are tested only as fields.
        groups = {field.type_name for *_, it in declarations for field in it.field if field.type == field.TYPE_GROUP}
        group_paths = [path for name, path, _ in declarations if f".{name}" in groups]
        for name, path, declared in declarations:
            for _ in range(0 if declared.options.map_entry or f".{name}" in groups else 3):
                message = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))()
                records.fill(random, message)
                written.append(message)
                # Java does not count groups, so the indexes of a message after one may be rejected as ambiguous.
                if any(path[: len(it) - 1] == it[:-1] and path > it for it in group_paths):
                    continue
                decodable.append(message)
                indexes = bytes([0] if path == (0,) else [2 * number for number in (len(path), *path)])
                payloads.append(encoded(indexes + message.SerializeToString()))
        # These message indexes count map entries, as a client that registers a descriptor does.
        answer = self.ask(files | {"main.proto": encoded(file.SerializeToString())}, records=payloads)
        if self.check("records are decoded", "decoded" in answer, files["main.proto"], answer):
            for message, ours in zip(decodable, answer["decoded"], strict=True):
                theirs = json_format.MessageToDict(message, descriptor_pool=pool)
                self.check(
                    "our JSON equals Python's", plain(json.loads(ours)) == plain(theirs), ours, json.dumps(theirs)
                )
        return written

    def compare(self, written: list[Any], writer: Files, reader: Files, pool: Any) -> None:
        def is_read(message: Any) -> bool:
            try:
                descriptor = pool.FindMessageTypeByName(message.DESCRIPTOR.full_name)
            except KeyError:
                return False
            return records.is_read(message, message_factory.GetMessageClass(descriptor))

        rules = self.ask(reader, writer=question(writer))["rules"]
        lost = next((message for message in written if not is_read(message)), None)
        self.counts.update(set(rules))
        if rules:
            self.counts["refused pairs"] += 1
            self.counts["refused pairs that lose data"] += lost is not None
        elif any(
            records.has_lossy_label(it.DESCRIPTOR, pool.FindMessageTypeByName(it.DESCRIPTOR.full_name))
            for it in written
        ):
            self.counts["compatible pairs with a label that can lose data"] += 1
        else:
            self.counts["compatible pairs"] += 1
            self.check(
                "a compatible reader finds the writer's values",
                lost is None,
                writer["main.proto"],
                reader["main.proto"],
                lost,
            )

    def published(self) -> None:
        """Checks Google's published .proto files, which use many custom options."""
        for path in sorted([*PACKAGES.glob("google/**/*.proto"), *INCLUDED.glob("google/protobuf/*.proto")]):
            root = INCLUDED if path.is_relative_to(INCLUDED) else PACKAGES
            name, text = str(path.relative_to(root)), path.read_text(encoding="utf-8")
            imports = [one.name for one in (protoc({name: text}) or [])[:-1]]
            given = [one for one in imports if not one.startswith(("google/protobuf/", "google/type/"))]
            if "\nedition = " not in text:
                self.counts["of Google's files"] += 1
                self.forms({**{one: (PACKAGES / one).read_text(encoding="utf-8") for one in given}, name: text})


def question(files: Files) -> dict[str, object]:
    *references, (_, text) = files.items()
    return {"schema": text, "references": references}


def main(program: str, cases: int, seed: int) -> None:
    with subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as process:
        oracle = Oracle(process)
        oracle.published()
        for case in range(cases):
            oracle.pair(Random(f"{seed} {case}"))
    print(json.dumps({"counts": oracle.counts, "checks": oracle.checks, "failures": oracle.failures}))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
