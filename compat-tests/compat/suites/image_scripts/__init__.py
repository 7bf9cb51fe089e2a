"""What the image's scripts decide before a node starts: rejections, the data directory, and the defaults.

It needs no container engine. The scripts run from a copy whose paths are moved below a temporary directory, with a
simulated mount table, name service and ZooKeeper. Directories are really formatted, but `ottla config` takes the place
of the node. The suite `containers` tests the real image.
"""

from compat.runner import Suite

COMMAND = Suite("what the image's scripts reject, and which directory and defaults they choose", jobs=2)
