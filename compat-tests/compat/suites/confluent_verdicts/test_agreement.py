"""Registers each example's old schema, and then checks and registers the new one."""

from compat.suites.schema_registry.stage import RegistryNodes, reference

from . import examples


def request(registry, subject, version):
    references = []
    for index, (name, text) in enumerate(version.imports.items()):
        registry.register(f"{subject}-{index}", {"schemaType": "PROTOBUF", "schema": text})
        references.append(reference(name, f"{subject}-{index}"))
    return version.body | {"references": references}


def accepts(registry, subject, example):
    registry.call(f"PUT /config/{subject}", {"compatibility": "BACKWARD", "compatibilityPolicy": example.policy})
    registry.register(subject, request(registry, f"{subject}-old", example.old))
    new = request(registry, f"{subject}-new", example.new)
    is_compatible = registry.call(f"POST /compatibility/subjects/{subject}/versions/latest", new)["is_compatible"]
    status, _, answer = registry.http(f"POST /subjects/{subject}/versions", new)
    assert status == (200 if is_compatible else 409), f"{example.name}: {status} {answer!r}"
    return is_compatible


def disagreements(case, title, found):
    registry = case.enter(RegistryNodes(case)).node("--ephemeral").registry
    wrong = [it for index, it in enumerate(found) if accepts(registry, f"s{index}", it) != it.is_compatible]
    accepted = sum(not it.is_compatible for it in wrong)
    print(
        f"{title}: {len(found) - len(wrong)} of {len(found)} verdicts agree; "
        f"only Ottla accepts {accepted}, and only Ottla rejects {len(wrong) - accepted}"
    )
    return [it.name for it in wrong]


def compare(case, title, read):
    found = read(examples.checkout(case.run.options.confluent_source))
    assert len(found) > 40, f"only {len(found)} examples were found"
    wrong = disagreements(case, title, found)
    assert not wrong, "\n".join(wrong)


def test_json_schema(case):
    compare(case, "JSON Schema", lambda source: examples.json_schema(source, "STRICT"))


def test_lenient_json_schema(case):
    compare(case, "JSON Schema with LENIENT", lambda source: examples.json_schema(source, "LENIENT"))


def test_protobuf(case):
    compare(case, "Protobuf", examples.protobuf)
