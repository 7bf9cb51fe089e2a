"""The exchange is one case, because all clients must agree on the schemas in one registry."""

from compat.runner import Case
from compat.suites.schema_registry import languages
from compat.suites.schema_registry.stage import RegistryNodes

from . import NAMES


def test_each_client_reads_what_all_wrote(case: Case) -> None:
    node = case.enter(RegistryNodes(case)).node("--ephemeral")
    languages.exchange(node, case.options.client or NAMES, case.report)
