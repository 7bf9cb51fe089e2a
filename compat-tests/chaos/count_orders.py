"""Tests one client's order service: `count_orders.py correct|double-count COMMAND... STEP...`.

The services are in orders/. They have their client's default settings, including automatic commits, except that
consumers start at the earliest offset. Each argument of a service is a step:

    write     Writes the orders 0 to 49 to the topic `orders`.
    glance    Reads all orders in the group `audit`, and closes at once. Its first commit is often the closing one.
    transact  Writes the same numbers to `results`, in five transactions that also commit an offset.
    serve     Prints `processed PARTITION OFFSET ORDER` for each record in the group `billing`, until its input ends.

This program is the service's database. The correct one counts each order once. The planted bug counts every delivery.
"""

import faulthandler
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection

import pipeline

STOP_TIMEOUT_SECONDS = 90


def main(mode: str, command: list[str]) -> None:
    processed = [tuple(line.split()[1:]) for line in serve(command).splitlines() if line.startswith("processed ")]
    if missing := set(range(pipeline.RECORDS)) - {int(order) for _, _, order in processed}:
        sys.exit(f"These orders were never processed: {sorted(missing)}.")
    # Records that the producer wrote twice have different offsets. They must not pass for a second delivery.
    if mode == "double-count" and len(processed) != len(set(processed)):
        sys.exit(f"Counted {len(processed)} orders, but the topic has {len(set(processed))}.")
    if "transact" in command:
        faulthandler.dump_traceback_later(pipeline.DEADLINE_SECONDS, exit=True)
        pipeline.expect("committed", pipeline.read(pipeline.OUTPUT))


def serve(command: list[str]) -> str:
    """Runs the service until its group has committed every record, and returns its output."""
    with (
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as service,
        ThreadPoolExecutor() as pool,
    ):
        assert service.stdin and service.stdout
        output = pool.submit(service.stdout.read)
        try:
            if not any(service.poll() is not None or catches_up() for _ in range(pipeline.DEADLINE_SECONDS)):
                sys.exit(f"The service has not committed all orders after {pipeline.DEADLINE_SECONDS} seconds.")
            service.stdin.close()
            if code := service.wait(STOP_TIMEOUT_SECONDS):
                sys.exit(f"The service exited with {code}.")
        finally:
            service.stdin.close()
            service.kill()
        return output.result()


def catches_up() -> bool:
    """Waits for at most a second."""
    condition = {"group": "billing", "caught_up": True, "topics": [pipeline.INPUT], "timeout_ms": 1000}
    with closing(HTTPConnection(os.environ["OTTLA_ADMIN_URL"].removeprefix("http://"))) as connection:
        connection.request("POST", "/control/wait", json.dumps(condition))
        response = connection.getresponse()
        assert response.status in (HTTPStatus.OK, HTTPStatus.GATEWAY_TIMEOUT), response.read()
        return response.status == HTTPStatus.OK


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
