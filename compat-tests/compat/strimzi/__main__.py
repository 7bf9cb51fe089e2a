"""The part of the suite that runs inside `kubernetes.isolated`. Its argument is a pattern for the names of cases."""

import re
import sys
import time
import traceback

from confluent_kafka import KafkaException

from .. import summary
from ..chart import kubernetes
from ..containers import engine
from .cases import CASES
from .resources import Kafka


def main(only: str) -> int:
    report = summary.Report("strimzi-on-kubernetes")
    try:
        kubernetes.start(authorization="RBAC")
    except engine.FAILURES:
        report.check("the start of Kubernetes", False, traceback.format_exc(-3) + kubernetes.last_lines())
        return int(report.close())
    for case in (case for case in CASES if re.search(only, case.__name__)):
        begin = time.monotonic()
        kafka = Kafka(case.__name__.replace("_", "-")[:20].strip("-"))
        try:
            case(kafka)
            report.check(case.__name__, True)
        except (*engine.FAILURES, KafkaException):
            report.check(case.__name__, False, traceback.format_exc() + kafka.last_lines())
        kafka.remove()
        print(f"  {case.__name__}: {time.monotonic() - begin:.0f} s", flush=True)
    return int(report.close())


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
