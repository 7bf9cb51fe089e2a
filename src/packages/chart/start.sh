#!/bin/bash
# The command of a pod. It adds what only the pod knows to the chart's configuration, and becomes the node.
# Passwords go from the Secret to files in memory, never through a command line or the environment.
set -o errexit -o nounset -o pipefail
umask 077

readonly VOLUME=/var/lib/kafka/data USERS=/etc/ottla/users RUN=/run/ottla NODES_USER=ottla-nodes
readonly PLAIN=org.apache.kafka.common.security.plain.PlainLoginModule
readonly NODE_ID=${POD_NAME##*-}
readonly HOST=$POD_NAME.$PODS_DOMAIN

main() {
    # Process 1 has to reap what `kubectl exec` leaves behind.
    if (($$ == 1)); then exec tini -- bash "$0"; fi
    check_controllers
    if [[ -d $USERS ]]; then write_users; fi
    { cat /etc/ottla/chart/server.properties && own_properties; } >"$RUN/server.properties"
    if [[ ${OTTLA_SCHEMA_REGISTRY-} =~ ^[0-9]+$ ]]; then OTTLA_SCHEMA_REGISTRY=0.0.0.0:$OTTLA_SCHEMA_REGISTRY; fi
    umask 007
    # With CLUSTER_ID the node formats an empty volume. As a controller it then has no vote until it has caught up.
    exec ottla "$RUN/server.properties" --admin-listener 0.0.0.0:9404
}

refuse() {
    echo "$1" >&2
    exit 1
}

# Kubernetes refuses another number of controllers, but volumes outlive the StatefulSet. A majority of other
# controllers need not have what the former majority has committed.
check_controllers() {
    local file=$VOLUME/controllers
    if [[ ! -s $file ]]; then
        echo "$CONTROLLERS" >"$file"
        chmod g+r "$file"
    elif [[ $(<"$file") != "$CONTROLLERS" ]]; then
        refuse "controllers is $CONTROLLERS, but this volume is of a cluster with $(<"$file"). Set controllers=$(<"$file")."
    fi
}

write_users() {
    local file options=''
    [[ -f $USERS/$NODES_USER ]] || refuse "The Secret of sasl.secretName needs the key $NODES_USER: the nodes' password."
    for file in "$USERS"/* "$USERS"/.[!.]*; do
        [[ -f $file && $file != "$USERS/$NODES_USER" ]] || continue
        quote_password "$file"
        options+=" user_${file##*/}=$REPLY"
    done
    echo "$PLAIN required$options;" >"$RUN/clients.jaas"
    quote_password "$USERS/$NODES_USER"
    echo "$PLAIN required username=\"$NODES_USER\" password=$REPLY user_$NODES_USER=$REPLY;" >"$RUN/nodes.jaas"
}

# The password in a file as a string of JAAS, in REPLY. A byte-order mark and final line feeds are no part of it.
quote_password() {
    if IFS= read -r -d '' REPLY <"$1"; then
        refuse "The key ${1##*/} in the Secret of sasl.secretName has a NUL byte, as in UTF-16. Save it as UTF-8."
    fi
    REPLY=$(<"$1")
    REPLY=${REPLY#$'\xef\xbb\xbf'}
    [[ -n $REPLY ]] || refuse "The key ${1##*/} in the Secret of sasl.secretName is empty, and has to be a password."
    REPLY=${REPLY//\\/\\\\}
    REPLY=${REPLY//\"/\\\"}
    REPLY=${REPLY//$'\n'/\\n}
    REPLY=\"${REPLY//$'\r'/\\r}\"
}

own_properties() {
    local roles=broker listeners=INTERNAL://:9091,CLIENT://:9092 advertised=INTERNAL://$HOST:9091,CLIENT://$HOST:9092
    local id voters=''
    for ((id = 0; id < CONTROLLERS; id++)); do voters+=,$id@${POD_NAME%-*}-$id.$PODS_DOMAIN:9093; done
    if ((NODE_ID < CONTROLLERS)); then
        roles+=,controller listeners+=,CONTROLLER://:9093 advertised+=,CONTROLLER://$HOST:9093
        # After `kafka-features upgrade` a vote belongs to one volume. This gives it to the volume that replaces it.
        echo controller.quorum.auto.join.enable=true
    fi
    if [[ -n ${EXTERNAL_TYPE-} ]]; then
        external_address
        listeners+=,EXTERNAL://:9094 advertised+=,EXTERNAL://$REPLY
    fi
    if [[ -f $RUN/rack ]]; then echo "broker.rack=$(<"$RUN/rack")"; fi
    echo "node.id=$NODE_ID"
    echo "process.roles=$roles"
    echo "controller.quorum.voters=${voters#,}"
    echo "listeners=$listeners"
    echo "advertised.listeners=$advertised"
    # Not the volume itself, which may have a lost+found.
    echo "log.dirs=$VOLUME/logs"
}

# Where clients outside of Kubernetes reach this pod, in REPLY.
external_address() {
    local hosts host port=$EXTERNAL_PORT
    read -ra hosts <<<"$EXTERNAL_HOSTS"
    host=${hosts[NODE_ID]:-$HOST_IP}
    if [[ $host == *:* ]]; then host="[$host]"; fi
    if [[ $EXTERNAL_TYPE == NodePort ]]; then port=$((port + NODE_ID)); fi
    REPLY=$host:$port
}

main
