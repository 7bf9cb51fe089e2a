"""Runs an order service for each client under chaos. compat-tests/chaos/count_orders.py describes the services.

The correct service must pass every seed, of which two in eight use three nodes. The planted double count must pass
without chaos, and fail within five seeds on one node and on three. The services mostly wait, so many run at once.
"""

import os
from functools import partial

from compat.runner import Suite
from compat.suites.chaos import add_seeds

COMMAND = Suite(
    "each client's correct service passes under chaos, and its double count fails",
    partial(add_seeds, count=30),
    jobs=min(4 * (os.cpu_count() or 1), 16),
)
