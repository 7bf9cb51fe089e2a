"""The pytest plugin."""

from collections.abc import Iterator

import pytest

from . import Broker, Cluster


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
def ottla_broker(
    ottla_settings: dict[str, str], ottla_as_version: str | None, ottla_schema_registry: bool
) -> Iterator[Broker]:
    """An empty Kafka broker for this test, at `ottla_broker.bootstrap_servers`."""
    with Broker(ottla_settings, as_version=ottla_as_version, schema_registry=ottla_schema_registry) as broker:
        yield broker


@pytest.fixture
def ottla_cluster(
    ottla_settings: dict[str, str], ottla_as_version: str | None, ottla_schema_registry: bool
) -> Iterator[Cluster]:
    """An empty Kafka cluster of three nodes for this test, at `ottla_cluster.bootstrap_servers`."""
    with Cluster(3, ottla_settings, as_version=ottla_as_version, schema_registry=ottla_schema_registry) as cluster:
        yield cluster
