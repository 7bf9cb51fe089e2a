"""The pytest plugin."""

import os
from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import Broker, Cluster
from ._failure import WATCH, hold, hold_seconds


@pytest.fixture
def ottla_settings() -> dict[str, str]:
    """Keys of server.properties for `ottla_broker` and `ottla_cluster`. Override or parametrize it."""
    return {}


@pytest.fixture
def ottla_as_version() -> str | None:
    """The Kafka release, such as "3.6", whose API versions `ottla_broker` and `ottla_cluster` keep to."""
    return None


@pytest.fixture
def ottla_schema_registry() -> bool:
    """Whether `ottla_broker` and `ottla_cluster` serve a schema registry, at their `schema_registry_url`."""
    return False


@pytest.fixture
def ottla_topics() -> list[str] | dict[str, int]:
    """The topics that `ottla_broker` and `ottla_cluster` begin with, such as ["orders", "payments:3"]."""
    return []


@pytest.fixture
def ottla_seed() -> str | os.PathLike[str] | None:
    """The file with the topics, schemas and records that `ottla_broker` and `ottla_cluster` begin with."""
    return None


@pytest.fixture
def ottla_ui() -> bool:
    """Whether `ottla_broker` and `ottla_cluster` serve the web UI on their admin listeners."""
    return False


@pytest.fixture
def ottla_chaos() -> bool | int | None:
    """Whether `ottla_broker` and `ottla_cluster` inject faults: True, False or a seed. None follows $OTTLA_CHAOS."""
    return None


@pytest.fixture
def ottla_chaos_only() -> list[str]:
    """The kinds of fault that `ottla_broker` and `ottla_cluster` inject, such as ["evict"]. Any kind enables chaos."""
    return []


@pytest.fixture
def ottla_strict() -> bool | None:
    """Whether `ottla_broker` and `ottla_cluster` run in strict mode. None follows $OTTLA_STRICT."""
    return None


@pytest.fixture
def ottla_broker(
    ottla_settings: dict[str, str], ottla_as_version: str | None, ottla_schema_registry: bool,
    ottla_topics: list[str] | dict[str, int], ottla_seed: str | os.PathLike[str] | None, ottla_ui: bool,
    ottla_chaos: bool | int | None, ottla_chaos_only: list[str], ottla_strict: bool | None,
) -> Iterator[Broker]:
    """An empty Kafka broker for this test, at `ottla_broker.bootstrap_servers`."""
    with Broker(ottla_settings, as_version=ottla_as_version, schema_registry=ottla_schema_registry,
                topics=ottla_topics, seed=ottla_seed, ui=ottla_ui,
                chaos=ottla_chaos, chaos_only=ottla_chaos_only, strict=ottla_strict) as broker:
        yield broker


@pytest.fixture
def ottla_cluster(
    ottla_settings: dict[str, str], ottla_as_version: str | None, ottla_schema_registry: bool,
    ottla_topics: list[str] | dict[str, int], ottla_seed: str | os.PathLike[str] | None, ottla_ui: bool,
    ottla_chaos: bool | int | None, ottla_chaos_only: list[str], ottla_strict: bool | None,
) -> Iterator[Cluster]:
    """An empty Kafka cluster of three nodes for this test, at `ottla_cluster.bootstrap_servers`."""
    with Cluster(3, ottla_settings, as_version=ottla_as_version, schema_registry=ottla_schema_registry,
                 topics=ottla_topics, seed=ottla_seed, ui=ottla_ui,
                 chaos=ottla_chaos, chaos_only=ottla_chaos_only, strict=ottla_strict) as cluster:
        yield cluster


def pytest_configure() -> None:
    WATCH.is_under_pytest = True
    try:
        if hold_seconds():
            # Standard error is not captured at this moment.
            WATCH.stderr = os.dup(2)
    except ValueError as error:
        raise pytest.UsageError(str(error)) from None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    WATCH.servers[:] = [server for server in WATCH.servers if not server._is_stopped]
    WATCH.is_in_test = True
    for server in list(WATCH.servers):
        server._mark_test_start()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown() -> None:
    WATCH.is_in_test = False


# As the outermost wrapper, it sees the outcome after xfail has had its say.
@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: Any) -> Generator[None, Any, None]:
    """Adds a section for each broker that runs, or that the failed test has stopped."""
    report = (yield).get_result()
    if report.failed:
        servers = list(WATCH.servers)
        report.sections += [(f"ottla at {server.bootstrap_servers}", server._failure_report()) for server in servers]
        hold(servers, f"{item.nodeid} failed" + (f": {call.excinfo.exconly()}" if call.excinfo else ""))
    if WATCH.is_interrupted:
        item.session.shouldstop = "Ctrl-C"
