#!/usr/bin/env bash
# The order service with kcat. ../count_orders.py describes the steps.
set -euo pipefail
# Without -E, kcat exits when its only connection closes.
kcat=(kcat -E -b "$KAFKA_BOOTSTRAP_SERVERS")
for step; do
    case $step in
    write) seq 0 49 | "${kcat[@]}" -P -t orders ;;
    glance) "${kcat[@]}" -X auto.offset.reset=earliest -c 50 -G audit orders ;;
    serve)
        "${kcat[@]}" -X auto.offset.reset=earliest -f 'processed %p %o %s\n' -G billing orders &
        cat
        kill $!
        wait $!
        ;;
    *) exit 2 ;;
    esac
done
