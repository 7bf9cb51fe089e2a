"""Lists the cases for each release, and then the plain ones. Only those with clients also run on Apache Kafka."""

from collections.abc import Iterator
from functools import partial

from compat.harness import OTTLA
from compat.runner import Run, Test, discover
from compat.support import topic_rules

from . import stock_clients, test_apis, test_topic_settings
from .stage import PATCHES


def tests(run: Run) -> Iterator[Test]:
    for release in stock_clients.KINDS:
        yield Test(f"clients: {release}", partial(stock_clients.use, release))
    if run.target == OTTLA:
        for release in PATCHES:
            yield Test(f"apis: {release}", partial(test_apis.api_versions, release))
        for patch in topic_rules.PATCHES:
            yield Test(f"topic settings: {patch}", partial(test_topic_settings.recorded_results, patch))
        yield from discover("compat.suites.as_version")
