#!/bin/sh
# Replaces kafka-server-start.sh and kafka-storage.sh. /opt/ottla exists if Ottla is the broker under test.
set -eu
name=$(basename "$0")
program=$(dirname "$0")/original-$name
if [ -d /opt/ottla ]; then
    program=/opt/ottla/$name
    # Ottla logs only to standard output, and some tests search the files that Kafka's log4j writes.
    for level in info debug; do
        mkdir -p "/mnt/kafka/kafka-operational-logs/$level"
        ln -sf /mnt/kafka/server-start-stdout-stderr.log "/mnt/kafka/kafka-operational-logs/$level/server.log"
    done
    if [ "$name" = kafka-server-start.sh ]; then
        # Both variables come from `overrides` in tests.toml. No argument contains a space.
        sleep "$BROKER_DELAY_SECONDS"
        # shellcheck disable=SC2086
        set -- "$@" $BROKER_ARGUMENTS
    fi
fi
# Tests fail a disk with chmod, which has no effect on a process with these capabilities.
capabilities=-dac_override,-dac_read_search
exec setpriv --bounding-set "$capabilities" --inh-caps "$capabilities" "$program" "$@"
