"""Tests `--as-version`: the APIs that each release lists and rejects, stock clients, the tools and a cluster.

With `--target kafka`, the clients and tools run against the real releases, which validates the expectations.

ApiVersions must match each release's recording. Java, librdkafka and franz-go use groups and transactions, and must
report the features that the release is missing. The tools and the cluster run as 2.8.
"""

from compat.runner import Suite

COMMAND = Suite(
    "`--as-version`: ApiVersions of each older release, stock clients, the tools, a cluster", has_target=True
)
