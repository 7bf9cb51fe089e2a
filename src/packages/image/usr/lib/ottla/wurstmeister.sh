# shellcheck shell=bash
# Variables and defaults of wurstmeister/kafka. The functions work on `settings` and `text` of write_properties.
. /usr/lib/ottla/common.sh
. /usr/lib/ottla/storage.sh

# That image puts the host name in the directory's name, which would lose the data when the container is replaced.
WURSTMEISTER_DATA=/kafka/ottla-logs

# Many such files look like those for cp-kafka, so this applies to any broker that has ZooKeeper and no mounted file.
add_wurstmeister_settings() {
    local key
    if ! is_zookeeper_mode || [[ -n ${text-} ]]; then return; fi
    if find_unread_configuration; then
        # Earlier releases started any file with this variable.
        [[ -n ${settings["offsets.topic.replication.factor"]-} ]] ||
            refuse "$REPLY, so the broker could start without its authentication or TLS." \
                "Remove it, and use KAFKA_LISTENERS and other KAFKA_* variables instead."
        warn "$REPLY. If it configures authentication or TLS, use KAFKA_* variables instead."
    fi
    choose_wurstmeister_data_dir
    expand_commands
    translate_address
    if [[ -z ${settings["offsets.topic.replication.factor"]-} ]]; then
        if find_sign_of_cluster; then
            refuse "This file seems to have several brokers, because $REPLY. Ottla does not use ZooKeeper, so each" \
                "would form a separate cluster. For one cluster, set KAFKA_PROCESS_ROLES and" \
                "KAFKA_CONTROLLER_QUORUM_VOTERS. To run this broker alone, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1."
        fi
        settings["offsets.topic.replication.factor"]=1
        is_strict || : "${settings["group.initial.rebalance.delay.ms"]:=0}"
    fi
    for key in {transaction.state.log,share.coordinator.state.topic}.{replication.factor,min.isr}; do
        : "${settings[$key]:=1}"
    done
}

# Finds a source of security settings that the replaced image would have applied. The description is in REPLY.
find_unread_configuration() {
    local file=/opt/kafka/config/server.properties guards=()
    local protocols=${KAFKA_PROTOCOL_NAME-}${KAFKA_ADVERTISED_PROTOCOL_NAME-}
    find_bitnami_guards
    # The image's sample and the generated file both have roles.
    if [[ -s $file && $(<"$file") != *process.roles* ]]; then
        REPLY="Your $file is not read"
    elif [[ -n ${CUSTOM_INIT_SCRIPT-} ]]; then
        REPLY="CUSTOM_INIT_SCRIPT is not run"
    elif [[ -e /bitnami/kafka/config/server.properties || -e /opt/bitnami/kafka/config/server.properties ]]; then
        REPLY="Bitnami's server.properties is not read"
    elif [[ -n ${settings["listeners"]-} ]]; then
        return 1
    elif ((${#guards[@]})); then
        REPLY="${guards[0]} has no effect"
    elif [[ -n ${protocols//PLAINTEXT/} ]]; then
        REPLY="KAFKA_PROTOCOL_NAME or KAFKA_ADVERTISED_PROTOCOL_NAME has no effect"
    else
        return 1
    fi
}

choose_wurstmeister_data_dir() {
    [[ -z ${settings["log.dirs"]-}${settings["log.dir"]-} ]] || return 0
    [[ ! -e $VOLUME/meta.properties && ! -d /tmp/kafka-logs ]] || return 0
    if [[ ! -e $WURSTMEISTER_DATA ]]; then
        # A file for cp-kafka sets the replication factor, and may mount something else at /kafka.
        [[ -z ${KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR-} || -n ${KAFKA_ADVERTISED_HOST_NAME-} ]] || return 0
        mount_kind /kafka
        [[ -n $REPLY ]] || return 0
        if compgen -G '/kafka/kafka-logs*/meta.properties' >/dev/null; then
            warn "/kafka contains another broker's data, which is left unchanged. This broker starts without topics."
        fi
        if [[ ! -w /kafka ]]; then
            warn "User $EUID cannot write to /kafka, so data is stored in $VOLUME. To keep the data when the" \
                "container is replaced, mount a named volume at $VOLUME."
            return
        fi
    fi
    settings["log.dirs"]=$WURSTMEISTER_DATA
}

expand_commands() {
    local name key
    for name in HOSTNAME_COMMAND PORT_COMMAND; do
        [[ ${settings[*]} == *"_{$name}"* ]] || continue
        run_command "$name" || refuse "Cannot expand _{$name}. Replace it with the value that clients should use."
        for key in "${!settings[@]}"; do settings["$key"]=${settings[$key]//"_{$name}"/"$REPLY"}; done
    done
    if [[ -z ${settings["advertised.host.name"]-}${settings["listeners"]-} ]] && run_command HOSTNAME_COMMAND; then
        settings["advertised.host.name"]=$REPLY
    fi
    if [[ -z ${settings["broker.rack"]-} ]] && run_command RACK_COMMAND; then settings["broker.rack"]=$REPLY; fi
}

# run_command VARIABLE: returns the output in REPLY. It fails unless the output is one line.
run_command() {
    [[ -n ${!1-} ]] || return 1
    if REPLY=$(bash -c "${!1}") && [[ -n $REPLY && $REPLY != *$'\n'* ]]; then return; fi
    warn "$1 failed or did not print one line, so its output is ignored. Set the value directly instead."
    return 1
}

# Before Kafka 3.0, host.name, port and their advertised variants described one PLAINTEXT listener.
translate_address() {
    local host=${settings["host.name"]-} port=${settings["port"]-}
    local advertised_host=${settings["advertised.host.name"]-} advertised_port=${settings["advertised.port"]-}
    # Kubernetes sets KAFKA_PORT to a URL if there is a service named kafka.
    if [[ $port == *://* ]]; then port=; fi
    [[ -z ${settings["advertised.listeners"]-} && -n $host$port$advertised_host$advertised_port ]] || return 0
    if [[ $host == *:* && $host != \[* ]]; then host=[$host]; fi
    if [[ $advertised_host == *:*:* && $advertised_host != \[* ]]; then advertised_host=[$advertised_host]; fi
    : "${settings["listeners"]:=PLAINTEXT://$host:${port:-9092}}"
    [[ ${settings["listeners"]//[[:space:]]/} =~ ^PLAINTEXT://([^,]*):([0-9]+)$ ]] || return 0
    host=${advertised_host:-${BASH_REMATCH[1]#0.0.0.0}} port=${advertised_port:-${BASH_REMATCH[2]}}
    settings["advertised.listeners"]=PLAINTEXT://$host:$port
    unset 'settings[host.name]' 'settings[port]' 'settings[advertised.host.name]' 'settings[advertised.port]'
    echo "Advertising ${host:-$HOSTNAME}:$port. If clients use another published port, set KAFKA_ADVERTISED_PORT."
}

# A container cannot see the other services of its file, so this judges by its own settings. The reason is in REPLY.
find_sign_of_cluster() {
    local key id=${settings["broker.id"]:-${settings["node.id"]:-1}}
    local names="$HOSTNAME,${settings["advertised.listeners"]-},${settings["listeners"]-},"
    for key in default.replication.factor min.insync.replicas transaction.state.log.{replication.factor,min.isr}; do
        REPLY="$key is ${settings[$key]-}"
        [[ ${settings[$key]:-1} == 1 ]] || return 0
    done
    if [[ ! $id =~ ^(-1|0|1|1001)$ ]]; then
        REPLY="the broker id is $id"
    elif [[ -n ${BROKER_ID_COMMAND-} ]]; then
        REPLY="BROKER_ID_COMMAND is set"
    elif [[ ${KAFKA_ZOOKEEPER_CONNECT-} == *,* ]]; then
        REPLY="it lists several ZooKeeper servers"
    elif [[ $names =~ ((kafka|broker|node)([-_]?0?[2-9]|[-_](b|c|two|three)))(,|\.|:[0-9]) ]]; then
        REPLY="this one is named ${BASH_REMATCH[1]}"
    elif [[ -n ${listeners_are_derived-} && -z ${KAFKA_ADVERTISED_HOST_NAME-}${HOSTNAME_COMMAND-} ]]; then
        # wurstmeister/kafka rejects advertised listeners without KAFKA_LISTENERS.
        REPLY="it is written for cp-kafka, where the offsets topic has 3 replicas by default"
    else
        return 1
    fi
}
