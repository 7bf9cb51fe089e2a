#!/bin/bash
# The command that Strimzi's operator gives the Kafka container.
. /usr/lib/ottla/common.sh

# The pod's last container may have left it.
rm -f "$OTTLA_READY_FILE"
# This is spec.kafka.jvmOptions.javaSystemProperties. Some of them name trust stores and logins.
export KAFKA_OPTS="${KAFKA_OPTS-} ${STRIMZI_JAVA_SYSTEM_PROPERTIES-}"
become ottla strimzi /opt/kafka/custom-config --termination-log /dev/termination-log
