# shellcheck shell=bash
# From KAFKA_* variables to a properties file, by the rules of apache/kafka and confluentinc/cp-kafka.
. /usr/lib/ottla/common.sh
. /usr/lib/ottla/storage.sh
. /usr/lib/ottla/unapplied.sh
. /usr/lib/ottla/confluent-local.sh
. /usr/lib/ottla/wurstmeister.sh

# Kafka's default for listener.security.protocol.map.
PROTOCOLS=PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL

# complete_variables [FUNCTION]: refuses what cannot work, and sets the variables that follow from others.
# FUNCTION may set defaults first.
complete_variables() {
    reject_bitnami_variables
    reject_redpanda_security
    drop_empty_entries
    "${1:-:}"
    if [[ -n ${KAFKA_PROCESS_ROLES-} ]]; then echo "Running in KRaft mode..."; fi
    if [[ ${KAFKA_PROCESS_ROLES-} == controller ]]; then
        [[ -z ${KAFKA_ADVERTISED_LISTENERS-} ]] || refuse "KAFKA_ADVERTISED_LISTENERS is not supported on a KRaft controller."
        unset KAFKA_ADVERTISED_LISTENERS
    fi
    if [[ -z ${KAFKA_LISTENERS-} && -n ${KAFKA_ADVERTISED_LISTENERS-} ]]; then listen_on_advertised_ports; fi
    # Files for images before Kafka 3.9 name their only voter so. Kafka 4 refuses it.
    if [[ ${KAFKA_CONTROLLER_QUORUM_VOTERS-} == *@0.0.0.0:* && $KAFKA_CONTROLLER_QUORUM_VOTERS != *,* ]]; then
        KAFKA_CONTROLLER_QUORUM_VOTERS=${KAFKA_CONTROLLER_QUORUM_VOTERS/@0.0.0.0:/@localhost:}
    fi
    if [[ ${KAFKA_ADVERTISED_LISTENERS-} == *SSL://* || -e $MOUNTED_FILE ]] ||
        has_protocol SSL "${KAFKA_LISTENERS-},${KAFKA_CONTROLLER_LISTENER_NAMES-}" "${KAFKA_LISTENER_SECURITY_PROTOCOL_MAP-}"; then
        read_secrets
    fi
}

# Kafka 3 passed over the empty entries of a list, and Kafka 4 refuses them. Testcontainers for .NET writes one.
drop_empty_entries() {
    local name entry kept entries
    for name in "${!KAFKA_@}"; do
        case $name in
            KAFKA_LISTENERS | KAFKA_ADVERTISED_LISTENERS) [[ ${!name} == *[![:space:],]* ]] || { unset "$name" && continue; } ;;
            *_LISTENERS | *_LISTENER_NAMES | *_PROTOCOL_MAP | *_QUORUM_VOTERS | *_BOOTSTRAP_SERVERS | *_PROCESS_ROLES) ;;
            *_LOG_DIRS | *_LOG_DIR | *_CLEANUP_POLICY | *_REPORTERS | *_CONFIG_PROVIDERS | *_ASSIGNORS | *_ASSIGNMENT_TAGS) ;;
            *_ENABLED_MECHANISMS | *_PROTOCOLS | *_CIPHER_SUITES | *_EXPECTED_AUDIENCE) ;;
            *) continue ;;
        esac
        [[ ${!name} == *,* && ,${!name//[[:space:]]/}, == *,,* ]] || continue
        kept=
        mapfile -t -d , entries < <(printf %s "${!name}")
        for entry in "${entries[@]}"; do
            if [[ $entry == *[![:space:]]* ]]; then kept+=,$entry; fi
        done
        # A list of nothing but commas stays for the node to refuse: without an audience, any token's would do.
        if [[ -n $kept ]]; then export "$name=${kept#,}"; fi
    done
}

listen_on_advertised_ports() {
    local listener advertised IFS=,
    local -a derived=()
    mapfile -t -d , advertised <<<"$KAFKA_ADVERTISED_LISTENERS"
    for listener in "${advertised[@]//[[:space:]]/}"; do
        if [[ -n $listener ]]; then derived+=("${listener%%://*}://0.0.0.0:${listener##*:}"); fi
    done
    export KAFKA_LISTENERS="${derived[*]}"
    listeners_are_derived=1
}

# *_FILENAME and *_CREDENTIALS name files in /etc/kafka/secrets: a store, and one that holds a password.
read_secrets() {
    local name file
    for name in KAFKA_SSL_{KEYSTORE,TRUSTSTORE}_FILENAME KAFKA_SSL_{KEY,KEYSTORE,TRUSTSTORE}_CREDENTIALS; do
        [[ -n ${!name-} ]] || continue
        file=/etc/kafka/secrets/${!name}
        [[ -f $file && -r $file ]] || refuse "$name names $file, which is not a file that user $EUID can read."
        case $name in
            *_FILENAME) export "${name%_*}_LOCATION=$file" ;;
            *) read_text "$file" && export "${name%_*}_PASSWORD=$REPLY" ;;
        esac
    done
}

# write_properties FILE [MOUNTED [FUNCTION]]: the mounted file or the image's defaults, and then the variables.
# FUNCTION may add to `settings`. Functions below work on `settings` and `text` too.
write_properties() {
    local mounted=${2:-$MOUNTED_FILE} text='' mark='' key is_development=${has_default_roles-}
    local -A settings=()
    read_variables
    if [[ -e $mounted ]]; then
        [[ -f $mounted && -r $mounted ]] || refuse "$mounted is not a file that user $EUID can read."
        read_text "$mounted"
        text=$REPLY$'\n\n'
        # The mark makes the node read UTF-8 instead of Latin-1.
        if [[ $(<"$mounted") == "$UTF8_MARK"* ]]; then mark=$UTF8_MARK; fi
    fi
    "${3:-add_wurstmeister_settings}"
    rename_token_key
    if is_zookeeper_mode; then
        replace_zookeeper
        is_development=1
    fi
    if [[ -n ${settings[log.dir]-} ]]; then keep_data_of_cp_kafka; fi
    if [[ $text != *[![:space:]]* ]]; then
        text=
        if [[ -z ${settings[process.roles]-} ]]; then lay_over_defaults; fi
    fi
    default_log_dirs
    for key in "${!settings[@]}"; do text+="$key=${settings[$key]}"$'\n'; done
    reject_unread_sources "$mark$text" "$mounted"
    if [[ $1 -ef $WRITTEN_FILE ]] && is_mount_point "$WRITTEN_FILE"; then
        refuse "Your $WRITTEN_FILE is not read, and would be overwritten. Mount it at $MOUNTED_FILE instead, or remove it."
    fi
    printf '%s\n' "$mark$text$GENERATED_MARK" ${is_development:+"$DEVELOPMENT_MARK"} >"$1" || refuse "$1 file not writable"
}

# Fills the caller's `settings`.
read_variables() {
    local name pair pairs
    for name in "${!KAFKA_@}"; do add_setting "$name" "${!name}"; done
    # Names with a dot or a dash are in the environment, but are no variables to bash.
    mapfile -t -d '' pairs </proc/self/environ
    for pair in "${pairs[@]}"; do
        if [[ ${pair%%=*} == KAFKA_CFG_*[.-]* ]]; then refuse "${pair%%=*} cannot be read. Leave out CFG_, or remove it."; fi
        if [[ ${pair%%=*} == KAFKA_*[.-]* ]]; then add_setting "${pair%%=*}" "${pair#*=}"; fi
    done
}

add_setting() {
    local key=${1#KAFKA_}
    case $key in
        '' | VERSION | OPTS | HEAP_OPTS | JVM_PERFORMANCE_OPTS | GC_LOG_OPTS | JMX_OPTS | JMX_HOSTNAME | JMX_PORT) return ;;
        CFG_* | CREATE_TOPICS | CREATE_TOPICS_SEPARATOR) return ;;
        LOG4J_OPTS | LOG4J_ROOT_LOGLEVEL | LOG4J_LOGGERS | TOOLS_LOG4J_LOGLEVEL) return ;;
    esac
    key=${key,,}
    key=${key//_/.}
    key=${key//.../-}
    settings[${key//../_}]=$2
}

# Kafka 4 removed the old name. As in Kafka 3, the new name takes precedence.
rename_token_key() {
    local in_file=$'(^|[\r\n])[ \t]*delegation\\.token\\.secret\\.key'
    [[ -n ${settings[delegation.token.master.key]-} && ! $text =~ $in_file ]] || return 0
    : "${settings[delegation.token.secret.key]:=${settings[delegation.token.master.key]}}"
    unset 'settings[delegation.token.master.key]'
}

# Without a file that says where, and without variables that do, the data are in the volume.
default_log_dirs() {
    local named=$'(^|[\r\n])([^#!\r\n]*[^#!.\r\n])?log\\.dirs?[=: \t]'
    if [[ -n ${settings[log.dirs]-}${settings[log.dir]-} || $text =~ $named ]]; then return; fi
    choose_data_dir ${usual_data_dir:+"$usual_data_dir"} /tmp/kafka-logs
    settings[log.dirs]=$REPLY
}

# cp-kafka sets log.dirs itself, so KAFKA_LOG_DIR never counted there. Who comes from there has the data in the volume.
keep_data_of_cp_kafka() {
    local named=${settings[log.dir]}
    if [[ -z $text${settings[log.dirs]-} && -e $VOLUME/meta.properties && ! -e ${named%%,*}/meta.properties ]]; then
        warn "KAFKA_LOG_DIR names $named, but the data are in $VOLUME, and stay there."
        settings[log.dirs]=$VOLUME
    fi
}

# Variables that name no roles change the image's single node. Its other values follow them.
lay_over_defaults() {
    local line key id=${settings[node.id]:-${settings[broker.id]-}} usual=/tmp/kraft-combined-logs
    local -A dropped=()
    if [[ -n ${settings[controller.quorum.voters]-}${settings[controller.quorum.bootstrap.servers]-} ]]; then
        warn "A quorum is set, so the defaults for a single node do not count. KAFKA_PROCESS_ROLES is missing."
        return
    fi
    if [[ -n $id ]]; then settings+=([node.id]="$id" [controller.quorum.voters]="$id@localhost:9093"); fi
    if [[ -n ${settings[listeners]-}${settings[listener.security.protocol.map]-} ]]; then follow_listeners "${id:-1}"; fi
    if [[ -n ${settings[security.inter.broker.protocol]-} ]]; then dropped[inter.broker.listener.name]=1; fi
    if [[ -n ${settings[log.dir]-} ]]; then dropped[log.dirs]=1; fi
    is_development=1
    while IFS= read -r line || [[ -n $line ]]; do
        if [[ $line == "log.dirs=$usual" && -z ${settings[log.dirs]-}${settings[log.dir]-} ]]; then
            choose_data_dir "$usual" /tmp/kafka-logs
            line=log.dirs=$REPLY
        fi
        key=${line%%=*}
        if [[ $key == *[!a-z.]* || -z $key || -z ${settings[$key]+set}${dropped[$key]-} ]]; then text+=$line$'\n'; fi
    done </etc/kafka/docker/server.properties
}

# follow_listeners ID: the controller, the advertised addresses and the listener between brokers of a single node.
follow_listeners() {
    local listener listeners=${settings[listeners]:-PLAINTEXT://:9092} controller=${settings[controller.listener.names]:-CONTROLLER}
    local port='' told=''
    local -a all
    IFS=, read -r -a all <<<"${listeners//[[:space:]]/}"
    for listener in "${all[@]}"; do
        case $listener in
            "$controller"://*) port=${listener##*:} ;;
            *://:* | *://0.0.0.0:*) told+=,${listener%%://*}://localhost:${listener##*:} ;;
            *) told+=,$listener ;;
        esac
    done
    if [[ -n $port ]]; then settings[controller.quorum.voters]=$1@localhost:$port; else add_own_controller "$1"; fi
    told=${settings[advertised.listeners]:=${told#,}}
    told=${told//[[:space:]]/}
    if [[ -z ${settings[inter.broker.listener.name]-}${settings[security.inter.broker.protocol]-} && ,$told != *,PLAINTEXT:* ]]; then
        settings[inter.broker.listener.name]=${told%%:*}
    fi
}

# add_own_controller ID: the broker becomes its own controller, on a port that nobody else needs to know.
add_own_controller() {
    local listeners=${settings[listeners]:-PLAINTEXT://:9092}
    settings+=(
        [process.roles]="broker,controller"
        [node.id]="$1"
        [controller.quorum.voters]="$1@127.0.0.1:0"
        [controller.listener.names]=OWN_CONTROLLER
        [listeners]="${listeners//[[:space:]]/},OWN_CONTROLLER://127.0.0.1:0"
        [listener.security.protocol.map]="OWN_CONTROLLER:PLAINTEXT,${settings[listener.security.protocol.map]:-$PROTOCOLS}"
    )
}

# A broker that expects ZooKeeper becomes its own controller.
replace_zookeeper() {
    local id key replicas=${settings[offsets.topic.replication.factor]-}
    # The settings that are derived below override the mounted file, so they must start from its values.
    if [[ -n $text ]]; then
        for key in broker.id listeners advertised.listeners listener.security.protocol.map authorizer.class.name; do
            property "$mounted" "$key"
            if [[ -n $REPLY ]]; then : "${settings[$key]:=$REPLY}"; fi
        done
    fi
    [[ -z ${CUSTOM_INIT_SCRIPT-} ]] ||
        refuse "CUSTOM_INIT_SCRIPT is not run, so the broker could start without its authentication or TLS." \
            "Remove it, and use KAFKA_* variables instead."
    if ! is_yes "${OTTLA_SINGLE_BROKER-}" && find_sign_of_cluster; then
        refuse "This file seems to have several brokers, because $REPLY. Ottla keeps no metadata in ZooKeeper, so each" \
            "would form a separate cluster. For one cluster, set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS." \
            "If no other broker uses this ZooKeeper, set OTTLA_SINGLE_BROKER=true."
    fi
    # With Kafka's default of 3 no group would ever work: such a file was written for several brokers.
    [[ $replicas == 1 ]] || refuse "With KAFKA_ZOOKEEPER_CONNECT a broker is a cluster of its own, so" \
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR must be 1, not ${replicas:-3 (the default)}." \
        "For several brokers set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS instead."
    echo "ZooKeeper is not used for metadata: this broker is its own controller."
    # 1001 is the first id that ZooKeeper gave to a broker without one.
    id=${settings[broker.id]:-${settings[node.id]:-1001}}
    if [[ $id == -1 ]]; then id=1001; fi
    unset 'settings[zookeeper.connect]' 'settings[broker.id]'
    add_own_controller "$id"
    if [[ ${settings[authorizer.class.name]-} == kafka.security.@(authorizer.|auth.Simple)AclAuthorizer ]]; then
        settings[authorizer.class.name]=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    fi
}
