#!/usr/bin/env bash
# The order service with Kafka's console producer and consumer. ../count_orders.py describes the steps.
set -euo pipefail
orders=(--bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic orders)
for step; do
    case $step in
    write) seq 0 49 | java org.apache.kafka.tools.ConsoleProducer "${orders[@]}" ;;
    serve)
        java org.apache.kafka.tools.consumer.ConsoleConsumer "${orders[@]}" --group billing --from-beginning \
            --formatter-property print.partition=true --formatter-property print.offset=true \
            > >(sed 's/^Partition:/processed /') &
        cat
        kill $!
        # A JVM exits with this code after a clean shutdown at SIGTERM.
        wait $! || [[ $? == 143 ]]
        ;;
    *) exit 2 ;;
    esac
done
