#!/bin/bash
# Strimzi's liveness probe. It asks only for the process, because a restart would not shorten a recovery.
exec pgrep --full '^ottla strimzi ' >/dev/null
