"""The fixture `ottla_strict`."""

import pytest
from strict_probe import is_strict


@pytest.mark.parametrize(
    ("fixture", "ottla_strict", "variable"),
    [("ottla_broker", True, "0"), ("ottla_broker", None, "1"), ("ottla_cluster", True, "")],
)
def test_every_node_is_strict(request, monkeypatch, fixture, ottla_strict, variable):
    monkeypatch.setenv("OTTLA_STRICT", variable)
    assert all(map(is_strict, request.getfixturevalue(fixture).bootstrap_servers.split(",")))
