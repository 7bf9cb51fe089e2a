#!/bin/bash
# Strimzi's readiness probe. A broker writes the file when it serves, and a controller when it listens: the operator
# waits for each controller, which may be needed for a majority.
. /usr/lib/ottla/common.sh

[[ -s $OTTLA_READY_FILE ]] || refuse "The node does not serve."
