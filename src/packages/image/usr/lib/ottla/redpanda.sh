# shellcheck shell=bash
# Recognizes a Redpanda service that has no `command`, and so relies on the default command of Redpanda's image.
. /usr/lib/ottla/common.sh
. /usr/lib/ottla/storage.sh

has_redpanda_settings() {
    [[ -e /etc/redpanda/redpanda.yaml || -e /etc/redpanda/.bootstrap.yaml ||
        -n ${REDPANDA_KAFKA_ADDRESS-}${REDPANDA_ADVERTISE_KAFKA_ADDRESS-}${REDPANDA_SCHEMA_REGISTRY_ADDRESS-} ||
        -n ${REDPANDA_SEEDS-}${RP_BOOTSTRAP_USER-}${REDPANDA_ENABLE_SASL-} ]]
}

# A mount alone selects Redpanda's layout only if the image's volume has no data yet.
become_redpanda_if_meant() {
    local mounts of_kafka="${KAFKA_PROCESS_ROLES-}${KAFKA_LISTENERS-}${KAFKA_ADVERTISED_LISTENERS-}${KAFKA_LOG_DIRS-}${!KAFKA_CFG_*}"
    of_kafka+=${KAFKA_ZOOKEEPER_CONNECT-}${KAFKA_NODE_ID-}${KAFKA_BROKER_ID-}${KAFKA_LOG_DIR-}${KAFKA_LISTENER_SECURITY_PROTOCOL_MAP-}
    if [[ -n $of_kafka || -e $MOUNTED_FILE ]] || is_bitnami; then
        if has_redpanda_settings; then
            warn "This container is configured as Kafka, so Redpanda's files and variables have no effect."
        fi
    elif has_redpanda_settings; then
        exec rpk redpanda start
    elif [[ ! -e $VOLUME/meta.properties ]]; then
        mapfile mounts </proc/self/mountinfo
        if [[ ${mounts[*]} == *" /var/lib/redpanda"[/\ ]* ]]; then exec rpk redpanda start; fi
    fi
}
