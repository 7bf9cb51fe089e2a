"""A directory with many partitions after `kill -9`: how soon it listens, how soon all of it serves, what idle partitions cost.

The directory is written by the broker under test: most of the data before a clean stop, the rest (what a recovery has to read) after
a second start that ends with SIGKILL. Speaks a few frames of its own; no client's start-up is measured.
"""

import os
import socket
import struct
import time

from . import nodes, process, summary

TOPIC_PARTITIONS = 100
RECORD = b"r" * 1000
# Partitions in one Produce request.
GROUP = 50
IDLE_SECONDS = 10


def varint(value):
    value = value << 1 ^ value >> 63
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes(out + bytes([value]))


def batch_of(size):
    """One batch of records of 1000 bytes, about `size` bytes."""
    count, records = max(size // 1010, 1), b""
    for i in range(count):
        record = b"\x00\x00" + varint(i) + b"\x01" + varint(len(RECORD)) + RECORD + b"\x00"
        records += varint(len(record)) + record
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, count - 1, now, now, -1, -1, -1, count) + records
    return struct.pack(">qiib", 0, 9 + len(body), -1, 2) + struct.pack(">I", process.crc32c(body)) + body, count


def create_topics(sock, topics):
    """CreateTopics v4."""
    for name in topics:
        body = struct.pack(">i", 1) + process.string(name) + struct.pack(">ihii", TOPIC_PARTITIONS, 1, 0, 0) + struct.pack(">ib", 60_000, 0)
        answer = process.call(sock, 19, 4, body)
        at = 4 + 4 + 2 + len(name)
        code = struct.unpack_from(">h", answer, at)[0]
        assert code == 0, f"{name} was not created: error {code}"


def produce(sock, topic, partitions, data):
    """Produce v7, acks=1, the same batch to each partition."""
    body = struct.pack(">hhii", -1, 1, 60_000, 1) + process.string(topic) + struct.pack(">i", len(partitions))
    body += b"".join(struct.pack(">ii", p, len(data)) + data for p in partitions)
    answer = process.call(sock, 0, 7, body)
    at = 4 + 2 + len(topic) + 4
    for _ in partitions:
        assert struct.unpack_from(">h", answer, at + 4)[0] == 0, f"produce to {topic}: error {struct.unpack_from('>h', answer, at + 4)[0]}"
        at += 4 + 2 + 8 + 8 + 8


def ends(sock, topic):
    """ListOffsets v1, latest: (error code, offset) of each partition of the topic."""
    body = struct.pack(">ii", -1, 1) + process.string(topic) + struct.pack(">i", TOPIC_PARTITIONS)
    body += b"".join(struct.pack(">iq", p, -1) for p in range(TOPIC_PARTITIONS))
    answer = process.call(sock, 2, 1, body)
    at, found = 4 + 2 + len(topic) + 4, []
    for _ in range(TOPIC_PARTITIONS):
        _, code, _, offset = struct.unpack_from(">ihqq", answer, at)
        found.append((code, offset))
        at += 22
    return found


def fill(node, topics, data, times):
    with process.connect(node.bootstrap, 120) as sock:
        for _ in range(times):
            for topic in topics:
                for first in range(0, TOPIC_PARTITIONS, GROUP):
                    produce(sock, topic, range(first, first + GROUP), data)


def listening(node, seconds=60):
    """Seconds until somebody takes a connection."""
    host, port = node.bootstrap.rsplit(":", 1)
    begin = time.monotonic()
    while True:
        try:
            socket.create_connection((host, int(port)), 1).close()
            return time.monotonic() - begin
        except OSError:
            assert time.monotonic() < begin + seconds, "it does not listen"
            time.sleep(0.002)


def idle_cpu(node):
    before, begin = node.cpu_seconds(), time.monotonic()
    time.sleep(IDLE_SECONDS)
    return (node.cpu_seconds() - before) / (time.monotonic() - begin) * 100


def idle_cpu_after_check(node, seconds):
    """Ottla is idle once it has checked its old records, which begins 5 s after a start and ends within `seconds`."""
    deadline = time.monotonic() + seconds
    while (used := idle_cpu(node)) >= 0.2 and time.monotonic() < deadline:
        pass
    return used


def settle(node):
    """Waits until the node has nothing left to do; its resident bytes."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        before = node.cpu_seconds()
        time.sleep(1)
        if node.cpu_seconds() - before < 0.02:
            break
    return node.resident_bytes()


def drop_page_cache():
    """As after a power cut. Concerns everybody on the machine, and needs root."""
    os.sync()
    with open("/proc/sys/vm/drop_caches", "w") as file:
        file.write("3\n")


def main(target, partitions, gigabytes, cold):
    report = summary.Report("restart")
    topics = [f"many-{i}" for i in range(max(partitions // TOPIC_PARTITIONS, 1))]
    partitions = len(topics) * TOPIC_PARTITIONS
    per_partition = int(gigabytes * 1e9 / partitions)
    # A tenth of the data lies past the recovery points.
    data, count = batch_of(max(per_partition // 10, 1010))
    times = max(per_partition // len(data) - 1, 1)
    heap = {"flags": nodes.START_SCRIPT_FLAGS} if target == "kafka" else {}
    with nodes.node(target, settings={"num.recovery.threads.per.data.dir": "2"}, **heap) as node:
        empty = settle(node)
        with process.connect(node.bootstrap, 120) as sock:
            begin = time.monotonic()
            create_topics(sock, topics)
            print(f"  {partitions} partitions made in {time.monotonic() - begin:.1f} s", flush=True)
        begin = time.monotonic()
        fill(node, topics, data, times)
        written = times * len(data) * partitions / 1e9
        print(f"  {written:.1f} GB written in {time.monotonic() - begin:.1f} s", flush=True)
        code, seconds = node.stop(600)
        report.check("a clean stop", code == 0, f"exit code {code}")
        print(f"  stopped cleanly in {seconds:.1f} s", flush=True)
        node.prepare()
        begin = time.monotonic()
        node.launch()
        node.wait_until_served(300)
        print(f"  served {time.monotonic() - begin:.1f} s after the start after that", flush=True)
        memory = (settle(node) - empty) / partitions
        # The check reads 16 MiB/s, and takes 2 ms for a small partition. Twice that leaves time for a slow disk.
        check_seconds = 15 + 2 * (gigabytes * 1e9 / (16 << 20) + partitions * 0.002) if target == "ottla" else 0
        used = idle_cpu_after_check(node, check_seconds)
        fill(node, topics, data, 1)
        node.kill()
        if cold:
            drop_page_cache()
        node.prepare()
        node.launch()
        begin = time.monotonic()
        heard = listening(node)
        node.wait_until_served(300)
        with process.connect(node.bootstrap, 120) as sock:
            for topic in topics:
                found = ends(sock, topic)
                report.check(f"all of {topic} is there", found == [(0, (times + 1) * count)] * TOPIC_PARTITIONS, set(found))
        served = time.monotonic() - begin
        after = (settle(node) - empty) / partitions
        used_after = idle_cpu_after_check(node, check_seconds)
        print(f"  after kill -9, {len(data) * partitions / 1e9:.2f} GB past the recovery points, {'cold' if cold else 'warm'} page cache:")
        print(f"  listening after          {heard:8.2f} s")
        print(f"  last partition serves    {served:8.2f} s")
        print(f"  memory per partition     {memory / 1024:8.2f} KiB (after a clean stop), {after / 1024:.2f} KiB (after kill -9)")
        print(f"  idle CPU                 {used:8.2f} % (after a clean stop), {used_after:.2f} % (after kill -9)", flush=True)
        if target == "ottla":
            if partitions >= 1000:
                # With few partitions this measures what the node itself had used meanwhile.
                report.check("at most 8 KiB per idle partition", memory <= 8 * 1024, f"{memory / 1024:.2f} KiB")
            report.check("idle CPU below 1 %", used < 1 and used_after < 1, f"{used:.2f} %, {used_after:.2f} %")
    return report.close()
