"""Tests how the suite kafka-system selects Kafka's tests and judges their results. It needs no ducktape."""

import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "compat-tests"))

from compat.suites.kafka_system import catalog, results
from compat.suites.kafka_system.catalog import Entry, Lists
from compat.suites.kafka_system.results import Verdict

JMX = Entry("Quota", "It needs JMX.", failure="JMX port")


def system_test(class_name, **parameters):
    return catalog.SystemTest(Path("core/some_test.py"), class_name, "test_it", parameters, nodes=1)


def result(failure):
    return results.Result(failure, seconds=1, fingerprint="first", logs="")


class KafkaSystem(unittest.TestCase):
    def test_an_excluded_test_must_fail_in_the_listed_way(self):
        self.assertEqual(result("").judge(None)[0], Verdict.PASSED)
        self.assertEqual(result("no JMX port").judge(None)[0], Verdict.FAILED)
        self.assertEqual(result("no JMX port").judge(JMX)[0], Verdict.EXCLUDED)
        self.assertEqual(result("records were lost").judge(JMX)[0], Verdict.FAILED)
        self.assertEqual(result("").judge(JMX)[0], Verdict.FAILED)

    def test_resuming_repeats_a_failure_only_after_a_change(self):
        self.assertTrue(result("lost").still_holds(None, "first"))
        self.assertFalse(result("lost").still_holds(None, "second"))
        self.assertTrue(result("").still_holds(None, "second"))

    def test_each_method_runs_once_and_with_the_broker_under_test(self):
        brokers = [system_test("A", broker_version=version) for version in ("4.3.1", "dev")]
        upgrades = [system_test("B", from_version=version) for version in ("3.9.2", "4.3.1")]
        sizes = [system_test("C", size=size) for size in range(5)]
        known = [*brokers, *upgrades, *sizes, system_test("Quota")]
        lists = Lists([Entry("Quota", "")], [Entry("size=[13]", ""), Entry("size=9", "")], [JMX])
        self.assertEqual(lists.sample(lists.in_scope(known)), [brokers[1], upgrades[1], sizes[1], sizes[3]])
        self.assertEqual(len(Lists([], [], []).sample(sizes)), 1)
        self.assertEqual(lists.unused(known), ["size=9", "Quota"])

    def test_an_override_reaches_only_its_tests(self):
        lists = Lists([], [], [], [Entry("Streams", "", setting="plugin="), Entry("Down", "", delay_seconds=6)])
        for name, arguments, delay in [("StreamsDown", "--override plugin=", "6"), ("Quota", "", "0")]:
            expected = {"BROKER_ARGUMENTS": arguments, "BROKER_DELAY_SECONDS": delay}
            self.assertEqual(lists.broker_variables(system_test(name)), expected)
        self.assertEqual(lists.unused([system_test("Streams")]), ["Down"])

    def test_every_exclusion_names_its_reason_and_its_failure(self):
        self.assertEqual([it.tests for it in catalog.read_lists().excluded if not (it.reason and it.failure)], [])
