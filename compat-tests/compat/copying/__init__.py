"""Tests `ottla copy`: stock clients must read the same from Apache Kafka and from a broker that has loaded the copy.

All cases share one source, which they only read (source.py). Its schema registry is Ottla's, because Confluent's server
is not available to the tests. Each case makes its own copy, as a SASL user who may only read. TLS is tested with Ottla
as the source. `--only` selects cases, and `--figures` measures instead (figures.py).
"""

import os
from typing import NoReturn

from ..schema_registry import python


def main(only: str, figures: bool) -> NoReturn:
    # The cases import confluent-kafka. Replace this process, so that signals reach the one that must stop the brokers.
    os.execv(python(), [str(python()), "-B", "-m", f"{__name__}.{'figures' if figures else 'suite'}", only])
