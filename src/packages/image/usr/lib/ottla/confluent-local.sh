# shellcheck shell=bash disable=SC2034
# confluentinc/confluent-local has a default for each variable, and Kafka's other images have none. Nothing tells its
# files from theirs, so its defaults count only for a node that could not start without one of them.
. /usr/lib/ottla/common.sh

take_defaults_of_confluent_local() {
    local taken=() listeners=${KAFKA_LISTENERS-},${KAFKA_ADVERTISED_LISTENERS-}
    if [[ -e $MOUNTED_FILE ]] || is_zookeeper_mode || has_unusual_names || may_expect_guards; then return; fi
    if [[ $listeners == *PLAINTEXT_HOST://* ]]; then default_protocols; fi
    if find_own_voter; then default PROCESS_ROLES broker,controller; fi
    # Without roles, the image's single node has the other defaults.
    if [[ -n ${KAFKA_PROCESS_ROLES-} ]]; then
        default CONTROLLER_LISTENER_NAMES CONTROLLER
        if [[ $KAFKA_PROCESS_ROLES == *,* ]]; then default_combined_node; fi
        if ((${#taken[@]})); then default_the_rest; fi
    fi
    ((${#taken[@]} == 0)) || warn "Required variables are missing, so those of confluent-local count: ${taken[*]}"
}

# default NAME VALUE: sets KAFKA_NAME unless it has a value, and adds it to the caller's `taken`.
default() {
    local name=KAFKA_$1
    [[ -z ${!name-} ]] || return 0
    export "$name=$2"
    taken+=("$name=$2")
}

# Names such as KAFKA_node.id also set properties. If one is present, no setting is known to be missing.
has_unusual_names() {
    local pair pairs
    mapfile -t -d '' pairs </proc/self/environ
    for pair in "${pairs[@]}"; do
        if [[ ${pair%%=*} == KAFKA_*[.a-z]* ]]; then return 0; fi
    done
    return 1
}

# The defaults have no authentication. They do not complete Bitnami's files, or choose protocols when security settings
# are present.
may_expect_guards() {
    local names="${!KAFKA_*}"
    [[ -z ${!KAFKA_CFG_*} ]] || return 0
    [[ ! -e /bitnami/kafka/config/server.properties && ! -e /opt/bitnami/kafka/config/server.properties ]] || return 0
    [[ -z ${KAFKA_LISTENER_SECURITY_PROTOCOL_MAP-} && ($names =~ _(SSL|SASL)_ || ${KAFKA_OPTS-} == *auth.login.config=*) ]]
}

default_protocols() {
    default LISTENER_SECURITY_PROTOCOL_MAP CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
}

# The node's HOST:PORT among the voters, in REPLY. It fails if the node is no voter.
find_own_voter() {
    local voters=,${KAFKA_CONTROLLER_QUORUM_VOTERS-} id=${KAFKA_NODE_ID:-${KAFKA_BROKER_ID:-1}}
    [[ ${voters//[[:space:]]/} =~ ,"$id"@([^,]+) ]] && REPLY=${BASH_REMATCH[1]}
}

default_combined_node() {
    local controller=${KAFKA_CONTROLLER_LISTENER_NAMES%%,*} address=localhost:29093
    if [[ -z ${KAFKA_BROKER_ID-} ]]; then default NODE_ID 1; fi
    if find_own_voter; then address=$REPLY; fi
    if [[ -z ${KAFKA_LISTENERS-} && ${KAFKA_ADVERTISED_LISTENERS-} != *"$controller"://* ]]; then
        if [[ -z ${KAFKA_ADVERTISED_LISTENERS-} ]]; then default_protocols; fi
        default ADVERTISED_LISTENERS PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092
        listen_on_advertised_ports
        KAFKA_LISTENERS+=,$controller://$address
        taken+=("KAFKA_LISTENERS=$KAFKA_LISTENERS")
    elif [[ ${KAFKA_LISTENERS-} == *PLAINTEXT_HOST://0.0.0.0:9092* ]]; then
        default ADVERTISED_LISTENERS PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092
    fi
    [[ -z ${KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS-} && ${KAFKA_LISTENERS-} =~ "$controller"://[^,]*:([0-9]+) ]] ||
        return 0
    # A node without voters can start, if somebody formats it with --standalone. The port is that of confluent-local.
    if ((${#taken[@]})) || [[ ${BASH_REMATCH[1]} == 29093 ]]; then
        default CONTROLLER_QUORUM_VOTERS "${KAFKA_NODE_ID:-$KAFKA_BROKER_ID}@localhost:${BASH_REMATCH[1]}"
    fi
}

# Also sets two variables for write_properties.
default_the_rest() {
    local name
    usual_data_dir=/tmp/kraft-combined-logs
    # A node of a cluster keeps Kafka's three replicas: its file may only have forgotten a variable.
    [[ $KAFKA_PROCESS_ROLES == *,* && ${KAFKA_CONTROLLER_QUORUM_VOTERS-}${KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS-} != *,* ]] ||
        return 0
    if [[ ${taken[*]} == *KAFKA_PROCESS_ROLES=* ]]; then has_default_roles=1; fi
    default OFFSETS_TOPIC_REPLICATION_FACTOR 1
    for name in {TRANSACTION_STATE_LOG,SHARE_COORDINATOR_STATE_TOPIC}_{REPLICATION_FACTOR,MIN_ISR}; do
        default "$name" 1
    done
}
