# shellcheck shell=bash
# Variables and defaults of wurstmeister/kafka. The functions work on `settings` and `text` of write_properties.
. /usr/lib/ottla/common.sh
. /usr/lib/ottla/storage.sh

# Many such files look like those for cp-kafka, so this applies to any broker that has ZooKeeper and no mounted file.
add_wurstmeister_settings() {
    local key
    if ! is_zookeeper_mode || [[ -n ${text-} ]]; then return; fi
    reject_secure_protocol_name
    choose_wurstmeister_data_dir
    expand_commands
    translate_address
    # wurstmeister/kafka rejects advertised listeners without KAFKA_LISTENERS. Such a file is for cp-kafka, and has its default.
    if [[ -z ${listeners_are_derived-} || -n ${KAFKA_ADVERTISED_HOST_NAME-}${HOSTNAME_COMMAND-} ]]; then
        : "${settings["offsets.topic.replication.factor"]:=1}"
    fi
    for key in {transaction.state.log,share.coordinator.state.topic}.{replication.factor,min.isr}; do
        : "${settings[$key]:=1}"
    done
}

reject_secure_protocol_name() {
    local protocols=${KAFKA_PROTOCOL_NAME-}${KAFKA_ADVERTISED_PROTOCOL_NAME-}
    [[ -z ${protocols//PLAINTEXT/} ]] ||
        refuse "KAFKA_PROTOCOL_NAME and KAFKA_ADVERTISED_PROTOCOL_NAME have no effect, so the broker could start without" \
            "its authentication or TLS. Remove them, and use KAFKA_LISTENERS instead."
}

choose_wurstmeister_data_dir() {
    local entry
    if [[ -n ${settings["log.dirs"]-}${settings["log.dir"]-} ]] || find_data || is_mount_point /tmp/kafka-logs; then return; fi
    mount_kind /kafka
    [[ -n $REPLY ]] || return 0
    if compgen -G '/kafka/kafka-logs*/meta.properties' >/dev/null; then
        refuse "/kafka contains another broker's data, which Ottla cannot use. Nothing was changed. Use a new, empty" \
            "volume, or set KAFKA_LOG_DIRS=$WURSTMEISTER_DATA to start beside it without topics."
    fi
    # A file for cp-kafka sets the replication factor, and may mount its scripts at /kafka.
    if [[ -n ${KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR-} && -z ${KAFKA_ADVERTISED_HOST_NAME-} ]]; then
        for entry in /kafka/*; do
            [[ ! -e $entry || $entry == */lost+found || $entry == "$WURSTMEISTER_DATA" ]] || return 0
        done
    fi
    [[ -w /kafka || -w $WURSTMEISTER_DATA ]] ||
        refuse "User $EUID cannot write to /kafka. Make it writable, or mount a named volume at $VOLUME instead."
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

# Whether the settings need several brokers, or the service is scaled. The reason is in REPLY. `zookeeper-mode` finds
# the brokers of other services.
find_sign_of_cluster() {
    local key
    for key in default.replication.factor min.insync.replicas transaction.state.log.{replication.factor,min.isr}; do
        REPLY="$key is ${settings[$key]-}"
        [[ ${settings[$key]:-1} == 1 ]] || return 0
    done
    find_shared_name
}

# The containers of a scaled service have the same settings, but the service's name resolves to all of them.
find_shared_name() {
    local host address own='' has_own has_other listeners=${settings["advertised.listeners"]-}
    while [[ $listeners =~ ://([[:alpha:]][[:alnum:]_-]*):(.*) ]]; do
        host=${BASH_REMATCH[1]} listeners=${BASH_REMATCH[2]} has_own='' has_other=''
        [[ $host != localhost && $host != "$HOSTNAME" ]] || continue
        while read -r address _; do
            own=${own:-" $(hostname -I) "}
            if [[ $own == *" $address "* ]]; then has_own=1; else has_other=1; fi
        done < <(timeout 2 getent ahostsv4 "$host")
        REPLY="another container is also named $host"
        [[ -z $has_own || -z $has_other ]] || return 0
    done
    return 1
}
