# shellcheck shell=bash
# A container reads the configuration of one image. These checks stop it if a setting that it would not apply protects
# access or data. No message shows a value, which may be a password.
. /usr/lib/ottla/common.sh

# reject_unread_sources [APPLIED [FILE]]: checks the files and variables of every image. APPLIED is the text of the
# node's configuration, and FILE is the mounted file that it includes.
reject_unread_sources() {
    local file
    for file in "$MOUNTED_FILE" "$WRITTEN_FILE" /opt/kafka/config/kraft/server.properties \
        /etc/kafka/{,kraft/,docker/}server.properties /opt/bitnami/kafka/config/{,kraft/}server.properties \
        "${KAFKA_MOUNTED_CONF_DIR:-$BITNAMI_MOUNTED_DIR}/server.properties"; do
        if [[ ! $file -ef ${2-} ]]; then reject_unread_file "$file" "${1-}"; fi
    done
    reject_unread_jaas_file
    reject_registry_security
}

# reject_unread_file FILE [APPLIED]
reject_unread_file() {
    local line number=0
    [[ -f $1 ]] || return 0
    [[ -r $1 ]] || refuse "User $EUID cannot read $1, which may have security settings. Remove the file."
    if [[ $1 == "$WRITTEN_FILE" || $1 == /opt/bitnami/kafka/config/server.properties ]] && is_generated "$1"; then return; fi
    read_text "$1"
    while IFS=$' \t\r' read -r line || [[ -n $line ]]; do
        number=$((number + 1)) line=${line#"$UTF8_MARK"}
        if [[ $line != [\#!]* ]] && is_protective "$line" && ! is_applied "$line" "${2-}"; then
            refuse "$1 is not read, and its line $number concerns security or how data is kept." \
                "Move its settings into variables, and remove the file." \
                "A broker with the default command also reads $MOUNTED_FILE."
        fi
    done <"$1"
}

# is_applied LINE APPLIED: whether the node has this line, or another value for its key. Earlier releases left their
# generated file unmarked, and a password in it may have changed since.
is_applied() {
    local line key=${1%%[=:[:space:]]*} last=''
    while IFS=$' \t\r' read -r line; do
        [[ $line != "$1" ]] || return 0
        if [[ ${line%%[=:[:space:]]*} == "$key" ]]; then last=$line; fi
    done <<<"$2"
    [[ ${last#"$key"} == *[!=:[:space:]]* ]] || return 1
    # The image has defaults for the directories and the listeners, and those replace nothing that a user has chosen.
    case $key in
        log.dir | log.dirs | metadata.log.dir) return 1 ;;
        log.*) return 0 ;;
        *) is_protective "$last" ;;
    esac
}

# is_protective LINE: whether ignoring this line of a properties file could let somebody in, or lose records.
is_protective() {
    local line=" ${1,,} " key=${1%%[=:[:space:]]*} name
    case $line in
        # These are in Kafka's samples, or concern a connection that does not exist.
        " log.dir"*/tmp/* | " log.retention.hours=168 " | " zookeeper."*) return 1 ;;
    esac
    case $key in
        log.dir | log.dirs | metadata.log.dir | log.retention.hours | log.retention.minutes | log.retention.ms | \
            log.retention.bytes | log.cleanup.policy)
            name=${key^^} && name=KAFKA_${name//./_}
            [[ -z ${!name-} ]]
            return
            ;;
    esac
    # Kafka's default map names the secure protocols without selecting one.
    for name in sasl_ssl:sasl_ssl sasl_plaintext:sasl_plaintext ssl:ssl; do line=${line//[=,[:space:]]$name/,}; done
    case $line in
        *[!a-z]ssl[!a-z]* | *[!a-z]sasl[!a-z]* | *authorizer* | *authentication* | *super.users* | *listeners*https://*) return 0 ;;
        *) return 1 ;;
    esac
}

# Bitnami's image reads this file although no option names it.
reject_unread_jaas_file() {
    local file
    for file in "${KAFKA_MOUNTED_CONF_DIR:-$BITNAMI_MOUNTED_DIR}/kafka_jaas.conf" /opt/bitnami/kafka/config/kafka_jaas.conf; do
        [[ -f $file ]] || continue
        find_server_jaas_file && [[ $(<"$REPLY") == "$(<"$file")" ]] && continue
        [[ -r $file && $(<"$file") != *KafkaServer* ]] ||
            refuse "$file is not read. Remove it, or set KAFKA_OPTS=-Djava.security.auth.login.config=$file."
    done
}

# A broker's own registry has the authentication and TLS of its listeners, whatever cp-schema-registry's variables say.
reject_registry_security() {
    local name
    [[ -n ${OTTLA_SCHEMA_REGISTRY-} ]] || return 0
    for name in "${!SCHEMA_REGISTRY_@}"; do
        if secures_registry "$name"; then
            refuse "$name asks for authentication or TLS, but the broker's schema registry does not read it. Remove it," \
                "and secure the broker's listeners."
        fi
    done
}

# secures_registry NAME: whether this variable of cp-schema-registry protects the registry's own port.
secures_registry() {
    ! is_disabled "${!1}" || return 1
    case $1=${!1,,} in
        *_KAFKASTORE_*=* | *_OPTS=* | *LOG4J_*=*) return 1 ;;
        *_SSL_*=* | *_SASL_*=* | *AUTH*=* | *_CSRF_*=* | *_LISTENERS=*https://* | *_PROTOCOL=https) return 0 ;;
        *) return 1 ;;
    esac
}

# Checks the variables of Bitnami's image that are left over when a node does not use its configuration.
reject_bitnami_variables() {
    local name plain guards=()
    local -a leftovers=("${!KAFKA_CFG_@}")
    for name in "${leftovers[@]}"; do
        plain=KAFKA_${name#KAFKA_CFG_}
        if [[ ${!plain-} != "${!name}" ]] && is_security_variable "$name"; then
            refuse "$name is Bitnami's variable, which this container does not read. It concerns security:" \
                "rename it to $plain, or remove it."
        elif [[ -z ${!plain-} && -n ${!name} && $name =~ LOG_(DIR|RETENTION_(HOURS|MINUTES|MS|BYTES)|CLEANUP_POLICY) ]]; then
            refuse "$name is Bitnami's variable, which this container does not read. Data could be lost without it:" \
                "rename it to $plain, or remove it."
        fi
    done
    find_bitnami_guards
    for name in "${guards[@]}"; do
        is_disabled "${!name}" || refuse "$name is Bitnami's variable for users or TLS, which this container does not read." \
            "Remove it, or configure the node with KAFKA_CFG_* alone."
    done
    is_yes "${ALLOW_PLAINTEXT_LISTENER:-yes}" ||
        refuse "ALLOW_PLAINTEXT_LISTENER is Bitnami's variable, which this container does not read." \
            "Remove it, and choose the protocols in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP."
    ((${#leftovers[@]} == 0)) || warn "These variables of Bitnami's have no effect: ${leftovers[*]}."
}

is_security_variable() {
    [[ -n ${!1} && $1=${!1^^} =~ SSL|SASL|AUTHORIZER|SUPER_USERS|ALLOW_EVERYONE ]]
}

# Checks a container that is configured as Kafka. `redpanda start` rejects these settings itself.
reject_redpanda_security() {
    local name line advice="asks for authentication or TLS, but this container is configured as Kafka and does not read it."
    advice+=" Remove it, and use KAFKA_* variables instead."
    for name in RP_BOOTSTRAP_USER REDPANDA_ENABLE_SASL; do is_disabled "${!name-}" || refuse "$name $advice"; done
    for name in REDPANDA_{KAFKA,SCHEMA_REGISTRY}_ADDRESS; do
        line=${!name-}
        [[ ${line//|none/} != *\|* ]] || refuse "$name $advice"
    done
    for name in /etc/redpanda/{redpanda,.bootstrap}.yaml; do
        [[ -f $name ]] || continue
        [[ -r $name ]] || refuse "User $EUID cannot read $name, which may have security settings. Remove the file."
        while read -r line || [[ -n $line ]]; do
            line=${line%%#*}
            if [[ ${line,,} =~ (sasl|tls|ssl|auth|oidc|kerberos|scram|password|cert)[a-z_]*[\"\']?\ *: ]]; then
                [[ ${line#*:} =~ ^[[:space:]]*(false|none|null|\[\])[[:space:]]*$ ]] || refuse "$name $advice"
            fi
        done <"$name"
    done
}

# reject_unused_security FILE MOUNTED: Kafka ignores key stores and logins unless a listener has their protocol, and
# variables replace the listeners of the mounted file. A controller may share the variables of its brokers.
reject_unused_security() {
    local name asked=''
    for name in "${!KAFKA_@}"; do
        case $name=${!name} in
            *= | KAFKA_ZOOKEEPER_* | KAFKA_OPTS=*) ;;
            KAFKA_SSL_KEYSTORE_[LKF]*=* | KAFKA_LISTENER_NAME_*_SSL_KEYSTORE_[LK]*=* | *_SSL_CLIENT_AUTH=required) asked=$name ;;
            *_SASL_ENABLED_MECHANISMS=* | KAFKA_LISTENER_NAME_*_SASL_JAAS_CONFIG=*) asked=$name ;;
        esac
    done
    if find_server_jaas_file; then asked=$REPLY; fi
    if [[ -f $2 ]] && has_secure_listener "$2"; then asked=$2; fi
    [[ -n $asked ]] || return 0
    property "$1" process.roles
    [[ $REPLY == controller ]] || has_secure_listener "$1" ||
        refuse "$asked configures authentication or TLS, but every listener is PLAINTEXT, so it would not be applied." \
            "Choose SASL or SSL in the variables for the listeners or their protocol map, or remove it."
}

# has_secure_listener FILE. A reference to a configuration provider counts, because only the node can resolve it.
has_secure_listener() {
    local listeners
    property "$1" listeners && listeners=${REPLY:-PLAINTEXT}
    property "$1" controller.listener.names && listeners+=,$REPLY
    property "$1" listener.security.protocol.map
    [[ $listeners$REPLY == *\$\{* ]] || has_protocol 'SSL|SASL' "$listeners" "$REPLY"
}
