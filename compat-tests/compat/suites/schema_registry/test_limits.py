"""The registry rejects requests that are too large, too deep or too expensive, and keeps serving."""

import socket

from compat.harness import same

from .stage import avro, json_schema, proto


def test_size(stage):
    registry = stage.registry()
    # Quotes are the worst case, because escaping doubles their size in the `_schemas` record.
    largest = '"' * (((1 << 20) - len('{"title":""}')) // 2)
    same(registry.register("largest", json_schema({"title": largest})), 1)
    registry.refuses(42209, "POST /subjects/larger/versions", json_schema({"title": largest + "x"}), "1048576")
    registry.refuses(413, "POST /subjects/larger/versions", json_schema({"title": "x" * (5 << 20)}))
    registry.refuses(42208, f"POST /subjects/{'s' * 1001}/versions", avro(), "1000")
    same(registry.register("next", avro()), 2)


def test_nesting(stage):
    registry = stage.registry()

    def nested(depth):
        yield {"schema": '{"type":"array","items":' * depth + '"int"' + "}" * depth}
        yield {"schemaType": "JSON", "schema": '{"items":' * depth + "{}" + "}" * depth}
        yield proto("message A {" * depth + "}" * depth)

    for body in nested(20_000):
        registry.refuses(42201, "POST /subjects/s/versions", body)
    same([registry.register(f"s{number}", body) for number, body in enumerate(nested(20))], [1, 2, 3])


def test_a_comparison_of_unions_that_double_at_each_level_ends(stage):
    def doubling(last):
        levels = {f"d{at}": {"anyOf": [{"items": {"$ref": f"#/$defs/d{at + 1}"}}] * 2} for at in range(40)}
        return json_schema({"$ref": "#/$defs/d0", "$defs": levels | {"d40": {"type": last}}})

    registry = stage.registry()
    registry.register("s", doubling("string"))
    registry.refuses(40901, "POST /subjects/s/versions", doubling("boolean"))


def test_a_reference_is_never_fetched(stage):
    registry = stage.registry()
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/customer.json"
        registry.refuses(42201, "POST /subjects/s/versions", json_schema({"$ref": url}), url)
        server.setblocking(False)
        try:
            server.accept()
        except BlockingIOError:
            return
        raise AssertionError("the registry connected")


def test_a_comparison_that_takes_too_many_steps_is_refused(stage):
    registry = stage.registry()
    # The search for a branch's partner begins after the previous one, so in reverse order it tries every branch.
    branches = [{"type": "string", "pattern": f"^{number}$"} for number in range(4000)]
    registry.register("s", json_schema({"anyOf": branches}))
    wider = json_schema({"anyOf": [*reversed(branches), {"type": "null"}]})
    registry.refuses(42209, "POST /subjects/s/versions", wider, "steps")
