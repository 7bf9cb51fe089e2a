# shellcheck shell=bash disable=SC2034
# What all scripts of the image share. On the way to a node they use builtins: a process costs a millisecond.

DEFAULT_CLUSTER_ID=5L6g3nShT-eMCtK--X86sw
MOUNTED_FILE=/mnt/shared/config/server.properties
BITNAMI_MOUNTED_DIR=/bitnami/kafka/config
WRITTEN_FILE=/opt/kafka/config/server.properties
# The last lines of a generated file. Another process may launch the node, so the file says what kind of node it is.
GENERATED_MARK="# Written by the image at each startup."
DEVELOPMENT_MARK="# Nobody gave this node its roles, so it starts with OTTLA_DEVELOPMENT=true."
# While `zookeeper-mode` runs: its process id and its properties file.
ZOOKEEPER_MODE_FILE=/dev/shm/ottla.zookeeper-mode
UTF8_MARK=$'\xef\xbb\xbf'

refuse() {
    printf '%s\n' "$*" >&2
    exit 1
}

warn() {
    printf 'WARNING: %s\n' "$*" >&2
}

# read_text FILE: a user's file in REPLY, without a byte-order mark or final line feeds. Bash cannot decode UTF-16.
read_text() {
    if IFS= read -r -d '' REPLY <"$1"; then
        refuse "$1 has a NUL byte, so it is binary or UTF-16, which the image does not read. Save it as UTF-8."
    fi
    REPLY=$(<"$1")
    REPLY=${REPLY#"$UTF8_MARK"}
}

# become PROGRAM [ARGUMENT]…: `exec`, for a program that runs long. With another entry point than the image's, this
# shell may be process 1, which has to reap the orphans of health checks. An init then stays in its place.
become() {
    if (($$ == 1)); then exec tini -- "$@"; fi
    exec "$@"
}

# The beginning of both `run` scripts.
begin() {
    local pair
    if (($#)); then echo "===> Overriding env params with args ..."; fi
    for pair; do
        [[ $pair == [A-Za-z_]*=* ]] || refuse "The argument \"$pair\" is not NAME=VALUE."
        export "${pair?}"
    done
    echo "===> User"
    if ((EUID == 1000 && GROUPS[0] == 1000)); then echo "uid=1000(appuser) gid=1000(appuser) groups=1000(appuser)"; else id; fi
}

# Becomes the stand-in for cp-schema-registry, if the variables are that image's. A broker may have them too, from a
# file of variables that all services share, and stays a broker.
become_schema_registry_if_meant() {
    local names="${!SCHEMA_REGISTRY_KAFKASTORE_*}"
    local of_broker="${KAFKA_PROCESS_ROLES-}${KAFKA_LISTENERS-}${KAFKA_ADVERTISED_LISTENERS-}${!KAFKA_CFG_*}"
    [[ -n $names ]] || return 0
    if [[ -z $of_broker && ! -e $MOUNTED_FILE ]]; then exec /usr/lib/ottla/schema-registry; fi
    warn "This container is configured as a broker, so these variables have no effect: $names." \
        "OTTLA_SCHEMA_REGISTRY=8081 makes a broker serve a schema registry."
}

# Whether the variables are those of a broker from the time of ZooKeeper.
is_zookeeper_mode() {
    [[ -n ${KAFKA_ZOOKEEPER_CONNECT-} && -z ${KAFKA_PROCESS_ROLES-} ]]
}

is_yes() {
    [[ ${1,,} =~ ^(1|yes|true)$ ]]
}

is_disabled() {
    [[ ${1,,} =~ ^(0|no|false|off|none)?$ ]]
}

is_mount_point() {
    [[ $(</proc/self/mountinfo) == *" $1 "* ]]
}

# is_generated FILE: whether these scripts wrote it. A mounted file may be an edited copy, with the mark still in it.
# Earlier releases marked only Bitnami's file, with the second text.
is_generated() {
    local text
    text=$(<"$1")
    [[ $text == *"$GENERATED_MARK"* || $text == *"# Written by setup.sh"* ]] && ! is_mount_point "$1"
}

# has_protocol PATTERN LISTENERS MAP: whether the security protocol of one of the listeners matches.
has_protocol() {
    local listener protocol listeners=${2^^} map=,${3^^}
    local -a all
    map=${map//[[:space:]]/}
    IFS=, read -r -a all <<<"${listeners//[[:space:]]/}"
    for listener in "${all[@]}"; do
        protocol=${listener%%:*}
        if [[ $map =~ ,"$protocol":([^,]*) ]]; then protocol=${BASH_REMATCH[1]}; fi
        if [[ $protocol =~ $1 ]]; then return 0; fi
    done
    return 1
}

# The JAAS file that KAFKA_OPTS names, in REPLY. It fails unless that file has a section for a broker.
find_server_jaas_file() {
    [[ ${KAFKA_OPTS-} =~ .*java\.security\.auth\.login\.config=+[\"\']?([^[:space:]\"\']+) ]] || return 1
    REPLY=${BASH_REMATCH[1]}
    [[ -f $REPLY && -r $REPLY && $(<"$REPLY") == *KafkaServer* ]]
}

# Whether the configuration was written for Bitnami's image. That one takes roles, ZooKeeper and listeners without CFG_ too.
is_bitnami() {
    local names="${!KAFKA_CFG_*}" guards=()
    [[ ! -e $MOUNTED_FILE ]] || return 1
    if [[ -z ${KAFKA_PROCESS_ROLES-}${KAFKA_ZOOKEEPER_CONNECT-} ]]; then
        find_bitnami_guards
        [[ -n $names${guards[*]}${ALLOW_PLAINTEXT_LISTENER-}${KAFKA_KRAFT_CLUSTER_ID-}${KAFKA_MOUNTED_CONF_DIR-} ||
            -e /bitnami/kafka/config/server.properties || -e /opt/bitnami/kafka/config/server.properties ]]
    elif [[ -z ${KAFKA_LISTENERS-} && -n ${KAFKA_CFG_LISTENERS-} ]]; then
        return 0
    elif [[ -z ${KAFKA_PROCESS_ROLES-} ]]; then
        [[ -n ${KAFKA_CFG_PROCESS_ROLES-} || (-z ${KAFKA_ADVERTISED_LISTENERS-} && -n ${KAFKA_CFG_ADVERTISED_LISTENERS-}) ||
            (-n ${ALLOW_PLAINTEXT_LISTENER-} && -z ${KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR-}) ]]
    else
        return 1
    fi
}

# Adds to the caller's `guards` the names of Bitnami's variables for users, passwords and TLS that have a value.
find_bitnami_guards() {
    local name
    for name in "${!KAFKA_TLS_@}" KAFKA_{CLIENT_{USERS,PASSWORDS},{BROKER,INTER_BROKER,CONTROLLER}_{USER,PASSWORD},CERTIFICATE_PASSWORD}{,_FILE}; do
        # Applications and Kubernetes have other variables with this prefix.
        if [[ $name == KAFKA_TLS_* ]] && ! is_tls_setting "$name" && ! is_tls_setting "${name%_FILE}"; then continue; fi
        if [[ -n ${!name-} ]]; then guards+=("$name"); fi
    done
}

# is_tls_setting NAME: whether this variable of Bitnami's stands for one of Kafka's TLS settings.
is_tls_setting() {
    [[ $1 =~ ^KAFKA_(CERTIFICATE_PASSWORD|TLS_(TYPE|TRUSTSTORE_FILE|(.+_)?CLIENT_AUTH))$ ]]
}

# property FILE KEY: its last value in REPLY, without blanks around it.
property() {
    local key value
    REPLY=
    # As in a properties file, a backslash escapes a character or continues the line.
    # shellcheck disable=SC2162
    while IFS=$'=: \t\r' read key value || [[ -n $key ]]; do
        if [[ ${key#"$UTF8_MARK"} == "$2" ]]; then REPLY=$value; fi
    done <"$1"
}
