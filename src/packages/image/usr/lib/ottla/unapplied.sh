# shellcheck shell=bash
# A container reads the configuration of one image. These checks stop it if a setting that it would not apply protects
# access or data. The binary judges Kafka's settings, and this file has what Kafka has no setting for. No message shows a
# value, which may be a password.
. /usr/lib/ottla/common.sh

# reject_unread_sources APPLIED [FILE]: checks the files and variables of every image. APPLIED is the text of the
# node's properties file, or empty if it has none. FILE is the mounted file that it includes.
reject_unread_sources() {
    local file
    local -a arguments=(${1:+--generated})
    reject_unread_jaas_file
    reject_registry_security
    if [[ -f ${2-} ]]; then arguments+=("--mounted=$2"); fi
    if find_server_jaas_file; then arguments+=("--jaas=$REPLY"); fi
    for file in "$MOUNTED_FILE" "$WRITTEN_FILE" /opt/kafka/config/kraft/server.properties \
        /etc/kafka/{,kraft/,docker/}server.properties /opt/bitnami/kafka/config/{,kraft/}server.properties \
        "${KAFKA_MOUNTED_CONF_DIR:-$BITNAMI_MOUNTED_DIR}/server.properties"; do
        [[ -f $file && ! $file -ef ${2-} ]] || continue
        if [[ $file == "$WRITTEN_FILE" || $file == /opt/bitnami/kafka/config/server.properties ]]; then
            if [[ -r $file ]] && is_generated "$file"; then continue; fi
        fi
        arguments+=("$file")
    done
    ottla entrypoint reject-unapplied "${arguments[@]}" <<<"$1" || exit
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
        if secures_registry "$name" "${!name}"; then
            refuse "$name asks for authentication or TLS, but the broker's schema registry does not read it. Remove it," \
                "and secure the broker's listeners."
        fi
    done
}

# secures_registry NAME VALUE: whether this variable of cp-schema-registry protects the registry's own port.
secures_registry() {
    ! is_disabled "$2" || return 1
    case $1=${2,,} in
        *_KAFKASTORE_*=* | *_OPTS=* | *LOG4J_*=*) return 1 ;;
        *_SSL_*=* | *_SASL_*=* | *AUTH*=* | *_CSRF_*=* | *_LISTENERS=*https://* | *_PROTOCOL=https) return 0 ;;
        *) return 1 ;;
    esac
}

# Checks the variables of Bitnami's image that are left over when a node does not use its configuration.
reject_bitnami_variables() {
    local name guards=()
    local -a leftovers=("${!KAFKA_CFG_@}")
    find_bitnami_guards
    for name in "${guards[@]}"; do
        is_tls_setting "$name" || is_disabled "${!name}" ||
            refuse "$name is Bitnami's variable for users or TLS, which this container does not read." \
                "Remove it, or configure the node with KAFKA_CFG_* alone."
    done
    ((${#leftovers[@]} == 0)) || warn "These variables of Bitnami's have no effect: ${leftovers[*]}."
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
