# shellcheck shell=bash
# From the variables of Bitnami's image to a properties file. Logins and TLS are in bitnami-security.sh.
. /usr/lib/ottla/settings.sh
. /usr/lib/ottla/node.sh
. /usr/lib/ottla/bitnami-security.sh

BITNAMI_CONFIG=/opt/bitnami/kafka/config
# setup.sh leaves the path of the properties file here, for run.sh.
SETUP_FILE=/dev/shm/ottla.bitnami

# Writes the configuration, formats what is not formatted, and runs the user's scripts.
set_up() {
    local mounted_dir=${KAFKA_MOUNTED_CONF_DIR:-$BITNAMI_MOUNTED_DIR} written=$BITNAMI_CONFIG/server.properties path
    local own_file=$mounted_dir/server.properties
    local -a format_options=()
    local -A given=() unused=()
    for path in "$mounted_dir"/*; do
        if [[ -e $path && $path != "$own_file" ]]; then cp -fLr "$path" "$BITNAMI_CONFIG"; fi
    done
    # Users also mount their own server.properties where this script writes one.
    if [[ -e $written ]] && ! is_generated "$written"; then own_file=$written; fi
    if [[ $own_file == "$written" || ! -w $BITNAMI_CONFIG ]]; then written=$WRITTEN_FILE; fi
    take_guards
    rename_variables
    complete_variables
    write_properties "$written" "$own_file" add_bitnami_settings
    is_yes "${KAFKA_SKIP_KRAFT_STORAGE_INIT-}" || format_as_bitnami "$written"
    run_init_scripts
    echo "$written" >"$SETUP_FILE"
}

# KAFKA_CFG_KEY becomes KAFKA_KEY, unless that is set: it wins in Bitnami's image too.
rename_variables() {
    local name plain pair
    for pair in LOGS_DIRS:LOG_DIRS SEGMENT_BYTES:LOG_SEGMENT_BYTES MAX_MESSAGE_BYTES:MESSAGE_MAX_BYTES; do
        name=KAFKA_${pair%:*}
        if [[ -n ${!name-} ]]; then export "KAFKA_CFG_${pair#*:}=${!name}"; fi
        unset "$name"
    done
    for name in KAFKA_{NODE_ID,BROKER_ID,CONTROLLER_QUORUM_VOTERS}_COMMAND BROKER_ID_COMMAND; do
        [[ -n ${!name-} ]] || continue
        plain=${name#KAFKA_}
        pair=$(bash -c "${!name}") || refuse "The command in $name has failed."
        export "KAFKA_${plain%_COMMAND}=$pair"
        unset "$name"
    done
    for name in "${!KAFKA_CFG_@}"; do
        plain=KAFKA_${name#KAFKA_CFG_}
        # Every underscore is a dot to Bitnami, except in these two names of listeners.
        plain=${plain/_NAME_SASL_SSL_/_NAME_SASL__SSL_}
        plain=${plain/_NAME_SASL_PLAINTEXT_/_NAME_SASL__PLAINTEXT_}
        if [[ -z ${!plain-} ]]; then
            export "$plain=${!name}"
        elif [[ ${!plain} != "${!name}" ]]; then
            # reject_unread_sources decides whether the overridden value matters.
            continue
        fi
        unset "$name"
    done
    # Bitnami's directory of log4j's files.
    unset KAFKA_LOG_DIR
}

add_bitnami_settings() {
    local key
    for key in enable.kraft kraft.cluster.id cluster.id initial.controllers skip.kraft.storage.init mounted.conf.dir; do
        unset "settings[$key]"
    done
    for key in "${!settings[@]}"; do
        if [[ $key =~ ^zookeeper\.(user|password|protocol|tls) ]]; then
            warn "There is no connection to ZooKeeper, so its $key has no effect."
            unset "settings[$key]"
        elif [[ -n $text && $key =~ ^(listener|ssl|sasl|security|authorizer|super|allow) ]]; then
            # Bitnami's image ignores variables when a file is mounted. A variable that overrides the file here must not
            # disable security.
            property "$mounted" "$key"
            [[ $REPLY == "${settings[$key]}" ]] ||
                refuse "$mounted is the configuration, and a variable sets $key. Set listeners and security in one place."
        fi
    done
    if [[ -z $text ]]; then
        default_replicas
        mount_kind "$BITNAMI_DATA"
        if [[ -n $REPLY ]]; then : "${settings[log.dirs]:=$BITNAMI_DATA}"; fi
    fi
    add_security
}

# Bitnami's image has the single replicas of Kafka's sample file even in a cluster. Here, only a single node has them.
default_replicas() {
    local key quorum=${settings[controller.quorum.voters]-}${KAFKA_INITIAL_CONTROLLERS-}
    is_alone && [[ $quorum != *,* ]] || return 0
    [[ -n $quorum ]] || is_own_server "${settings[controller.quorum.bootstrap.servers]-}" || return 0
    for key in offsets.topic.replication.factor {transaction.state.log,share.coordinator.state.topic}.{replication.factor,min.isr}; do
        : "${settings[$key]:=1}"
    done
}

# is_own_server SERVERS: whether the bootstrap servers of the quorum name no other node.
is_own_server() {
    [[ $1 =~ ^((localhost|127\.0\.0\.1|"$HOSTNAME"):[0-9]+)?$ ]]
}

# format_as_bitnami FILE
format_as_bitnami() {
    local directory voters servers
    first_data_dir "$1"
    directory=$REPLY
    CLUSTER_ID=${KAFKA_KRAFT_CLUSTER_ID:-${KAFKA_CLUSTER_ID:-${CLUSTER_ID-}}}
    if [[ -e $directory/meta.properties ]]; then
        [[ -w $directory/meta.properties ]] ||
            refuse "User $EUID cannot write $directory. Bitnami's image ran as user 1001: run this one with --user 1001."
        # Bitnami generates an id if none is given. The id of an existing directory always takes precedence.
        property "$directory/meta.properties" cluster.id
        CLUSTER_ID=$REPLY
    fi
    property "$1" controller.quorum.voters && voters=$REPLY
    property "$1" controller.quorum.bootstrap.servers && servers=$REPLY
    property "$1" process.roles
    if [[ $REPLY == *controller* && -z $voters ]]; then
        if [[ -n ${KAFKA_INITIAL_CONTROLLERS-} ]]; then
            format_options+=("--initial-controllers=$KAFKA_INITIAL_CONTROLLERS")
        elif is_own_server "$servers"; then
            format_options+=(--standalone)
        else
            [[ -e $directory/meta.properties ]] ||
                warn "Without KAFKA_INITIAL_CONTROLLERS this controller waits for a quorum at $servers, and founds none."
            format_options+=(--no-initial-controllers)
        fi
    fi
    format_storage "$1" "${format_options[@]}"
}

# Runs once per volume, before the node starts.
run_init_scripts() {
    local script marker=/bitnami/kafka/.user_scripts_initialized
    local -a scripts=(/docker-entrypoint-initdb.d/*.sh)
    if [[ -e $marker || ! -e ${scripts[0]} ]]; then return; fi
    for script in "${scripts[@]}"; do
        if [[ -x $script ]]; then "$script"; else bash "$script"; fi || refuse "$script has failed."
    done
    : >"$marker"
}
