"""The test controls of a broker or cluster: a client of /control/ on the admin listener."""

import base64
import json
import threading
from collections.abc import Iterable
from contextlib import AbstractContextManager, closing, suppress
from datetime import datetime, timedelta
from typing import Any

from ._records import Headers, Produced, Record, epoch_milliseconds, header_pairs, record_of, value_fields

_TIMEOUT_SECONDS = 120
# The longest timeout that the broker accepts for `wait` and `records`.
_WAIT_SECONDS_MAX = 600
_TIMED_OUT = 504
# A start that could not be taken, or the part of one. The broker rejects `records` for it with an explanation.
_UNKNOWN = "?"


class ControlError(RuntimeError):
    """A test control was rejected or got no response. The message gives the reason."""


class RecordsTimeout(ControlError, AssertionError):
    """`records` found too few records. The message says what it found, and where records did go."""


class Controls:
    """The test controls of a `Broker` or `Cluster`. Each method raises `ControlError` if it fails."""

    def __init__(self, urls: list[str]) -> None:
        self._urls = urls
        # Nodes that are down are not tried: another test's broker may have their port by now.
        self._silent_nodes: set[int] = set()
        # A paused node would delay every test by seconds, so no start is taken while there is one.
        self._paused_nodes: set[int] = set()
        # The broker limits the number of controls in progress, and writes one record at a time anyway.
        self._produce_lock = threading.Lock()
        self._headers = {"Content-Type": "application/json"}
        # The latest handle for each fault id. A restarted broker may reuse an id, which invalidates the older handle.
        self._faults: dict[int, Fault] = {}
        # The offsets from which `records` reads, in the broker's own form. None stands for the beginning.
        self._start: str | None = None

    def login(self, user: str, password: str) -> None:
        """Sets the PLAIN or SCRAM user of later controls, for a broker that requires authentication."""
        self._headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
        self._complete_start()

    def records(
        self,
        topic: str,
        count: int | None = None,
        *,
        key: object = None,
        headers: Headers | None = None,
        from_beginning: bool = False,
        timeout: timedelta | None = None,
    ) -> list[Record]:
        """Returns the committed records that were written to a topic since the test began, or since the last reset.

        With `count`, it waits until there are at least so many, and raises `RecordsTimeout` after the `timeout` (30 s
        by default, at most 10 minutes). It returns all that are there. `key` and `headers` select records, and are
        given as for `produce`. `from_beginning` includes earlier, seeded and restored records.
        """
        __tracebackhide__ = True
        answer = self._post(
            "records",
            topic=topic,
            count=count,
            since=None if from_beginning else self._start,
            headers=header_pairs(headers),
            timeout_ms=None if timeout is None else _milliseconds("timeout", timeout),
            **value_fields("key", key),
        )
        if answer["truncated"]:
            raise ControlError(answer["truncated"])
        return [record_of(topic, shown) for shown in answer["records"]]

    def produce(
        self,
        topic: str,
        value: object = None,
        *,
        key: object = None,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp: datetime | int | None = None,
    ) -> Produced:
        """Writes a record, and creates a missing topic if a producer would. A `value` of None is a tombstone.

        Bytes are written as they are, a string as UTF-8, and anything else as JSON. If the subject TOPIC-key or
        TOPIC-value exists, JSON is encoded with its latest schema. So is a string that contains JSON, or that the
        schema accepts as a string. Other text is written as it is.

        `timestamp` is a datetime or milliseconds since 1970, and by default the broker's time.
        """
        fields = {"headers": header_pairs(headers), **value_fields("key", key), **value_fields("value", value)}
        place = {"topic": topic, "partition": partition, "timestamp": epoch_milliseconds(timestamp)}
        with self._produce_lock:
            answer = self._post("produce", create=True, retry=True, **place, **fields)
        return Produced(answer["partition"], answer["offset"])

    def fault(
        self,
        api: str,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        client_id: str | None = None,
        node: int | None = None,
        error: str | None = None,
        delay: timedelta | None = None,
        disconnect: bool = False,
        lose_reply: bool = False,
        times: int | None = None,
        duration: timedelta | None = None,
    ) -> Fault:
        """Injects a fault into the requests of an API, such as "Produce", that match all given filters.

        Give one effect: an `error` by Kafka's name, a `delay` of the response, `disconnect` before the work is done,
        or `lose_reply` after it. The fault ends after `times` requests, after `duration`, or when it is removed.
        """
        answer = self._post(
            "faults",
            api=api,
            topic=topic,
            partition=partition,
            group=group,
            transactional_id=transactional_id,
            client_id=client_id,
            node=node,
            error=error,
            delay_ms=None if delay is None else _milliseconds("delay", delay),
            disconnect=disconnect or None,
            lose_reply=lose_reply or None,
            times=times,
            for_ms=None if duration is None else _milliseconds("duration", duration),
        )
        fault = self._faults[answer["id"]] = Fault(self, answer["id"])
        return fault

    def clear_faults(self) -> None:
        """Removes all faults."""
        self._call("DELETE", "faults")

    def rebalance(self, group: str) -> None:
        """Makes a consumer group rebalance. Returns when the rebalance has begun."""
        self._post("rebalance", group=group)

    def evict(self, group: str, member: str | None = None) -> list[str]:
        """Removes a member from its group, so that its uncommitted records are delivered again.

        `member` is a member id, a group.instance.id or a client id. By default, every member is evicted. Returns the
        ids of the evicted members.
        """
        return list(self._post("evict", group=group, member=member)["evicted"])

    def wait(
        self,
        group: str,
        *,
        members: int | None = None,
        caught_up: bool = False,
        topics: Iterable[str] | None = None,
        timeout: timedelta | None = None,
    ) -> None:
        """Waits until a group is stable with exactly `members` members, has `caught_up`, or both.

        With neither, it waits until the group is stable with at least one member. A group has caught up when its
        committed offsets have reached the end of its topics, or of `topics`. After the `timeout` (30 s by default, at
        most 10 minutes), the error says what is still missing.
        """
        if isinstance(topics, str):
            topics = [topics]
        self._post(
            "wait",
            group=group,
            members=members,
            caught_up=caught_up or None,
            topics=None if topics is None else list(topics),
            timeout_ms=None if timeout is None else _milliseconds("timeout", timeout),
        )

    def fence(self, transactional_id: str) -> None:
        """Fences a producer and aborts its open transaction, as a new producer with the same id would."""
        self._post("fence", transactional_id=transactional_id)

    def advance(self, by: timedelta) -> None:
        """Advances the broker's clock. Returns after the work that became due, such as retention, has run."""
        self._post("clock", advance_ms=_milliseconds("by", by))

    def reset(self, *, keep_topics: bool = False) -> None:
        """Deletes all topics, groups, transactions and faults, and sets the clock back.

        Snapshots are kept, and the `topics` and `seed` options are applied again. With `keep_topics`, topics are
        emptied instead of deleted.
        """
        self._start = self._post("reset", keep_topics=keep_topics or None).get("start")

    def snapshot(self, name: str) -> None:
        """Saves topics, records and committed offsets for `restore`. The snapshot survives a restart."""
        self._post("snapshots", name=name)

    def restore(self, name: str, *, keep_topics: bool = False) -> None:
        """Resets the broker, and then restores the named snapshot."""
        # A name of None must be rejected, not treated as a plain reset.
        self._start = self._post("reset", snapshot=name or "", keep_topics=keep_topics or None).get("start")

    def _skip_existing_records(self) -> None:
        self._start = self._ask_start(None)

    def _complete_start(self) -> None:
        """Takes what is unknown of the start. Call this when a node has returned, or after a login."""
        if self._start and _UNKNOWN in self._start:
            self._start = self._ask_start(self._start)

    def _ask_start(self, incomplete: str | None) -> str:
        if not self._paused_nodes:
            # The test must run even if a login is missing, or sockets are mocked.
            with suppress(Exception):
                return str(self._post("start", complete=incomplete)["start"])
        return incomplete or _UNKNOWN

    def _running_url(self) -> str | None:
        return next((url for node, url in enumerate(self._urls, 1) if node not in self._silent_nodes), None)

    def _post(self, path: str, **fields: object) -> Any:
        __tracebackhide__ = True
        return self._call("POST", path, {key: value for key, value in fields.items() if value is not None})

    def _call(self, method: str, path: str, body: object = None) -> Any:
        __tracebackhide__ = True
        # The import is deferred so that it does not slow the startup of the `ottla` command. Unlike urllib, http.client
        # ignores proxy settings.
        from http.client import HTTPConnection, HTTPException

        if not (url := self._running_url()):
            raise ControlError("no broker runs that could take a test control")
        timeout = _TIMEOUT_SECONDS + (_WAIT_SECONDS_MAX if path in ("wait", "records") else 0)
        try:
            with closing(HTTPConnection(url.removeprefix("http://"), timeout=timeout)) as connection:
                content = None if body is None else json.dumps(body).encode()
                connection.request(method, f"/control/{path}", content, self._headers)
                response = connection.getresponse()
                answer = json.load(response)
        except (OSError, HTTPException, ValueError) as error:
            raise ControlError(f"{url} did not answer a test control: {error}") from error
        if response.status == _TIMED_OUT and path == "records":
            raise RecordsTimeout(answer["error"])
        if response.status != 200:
            raise ControlError(answer["error"])
        return answer


class Fault(AbstractContextManager["Fault"]):
    """An injected fault. Leaving its `with` block removes it."""

    def __init__(self, controls: Controls, identity: int) -> None:
        self._controls, self._id = controls, identity
        self._final_hits: int | None = None

    @property
    def hits(self) -> int:
        """How many requests the fault has hit. `remove` keeps the count; clear_faults, reset and restart lose it."""
        hits = self._ask_hits() if self._final_hits is None else self._final_hits
        if hits is None:
            raise ControlError("the fault and its hits are gone: the broker was cleared, reset, killed or stopped")
        return hits

    def remove(self) -> None:
        """Ends the fault. It does nothing if the fault is gone already."""
        if self._final_hits is None and self._ask_hits() is not None:
            self._final_hits = self._controls._call("DELETE", f"faults/{self._id}")["hits"]

    def __exit__(self, *_: object) -> None:
        self.remove()

    def _ask_hits(self) -> int | None:
        if self._controls._faults[self._id] is not self or not self._controls._running_url():
            return None
        faults = self._controls._call("GET", "faults")["faults"]
        return next((fault["hits"] for fault in faults if fault["id"] == self._id), None)


def _milliseconds(name: str, duration: timedelta) -> int:
    if not isinstance(duration, timedelta):
        raise TypeError(f"{name} is {duration!r}: expected a datetime.timedelta")
    return duration // timedelta(milliseconds=1)
