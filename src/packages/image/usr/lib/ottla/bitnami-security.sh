# shellcheck shell=bash disable=SC2004,SC2154
# Bitnami's variables for users, passwords and TLS become Kafka's keys. Users that no listener
# has prevent startup. Unlike Bitnami's image, this one has no default passwords.
#
# The arrays are the callers': `given` and `unused` by the names of variables, `settings`, and `format_options`.
. /usr/lib/ottla/common.sh

# Moves the variables into `given`, so that none of them is written to the properties file.
take_guards() {
    local name key value guards=()
    find_bitnami_guards
    for name in "${guards[@]}"; do
        key=$name value=${!name}
        if [[ $name == *_FILE && $name != KAFKA_TLS_TRUSTSTORE_FILE ]]; then
            [[ -f $value && -r $value ]] || refuse "$name names $value, which is not a file that user $EUID can read."
            read_text "$value"
            key=${name%_FILE} value=$REPLY
        fi
        case $key in
            KAFKA_BROKER_USER) key=KAFKA_CLIENT_USERS ;;
            KAFKA_BROKER_PASSWORD) key=KAFKA_CLIENT_PASSWORDS ;;
        esac
        if [[ $name == KAFKA_BROKER_* && -n ${given[$key]-} ]]; then refuse "$name is an older name of $key. Set only one of them."; fi
        given[$key]=$value unused[$key]=$name
        unset "$name"
    done
}

# use VARIABLE: its value in REPLY.
use() {
    REPLY=${given[$1]-}
    unset "unused[$1]"
}

add_security() {
    local pair listener protocol has_tls='' clients_log_in='' map=${settings[listener.security.protocol.map]:-$PROTOCOLS}
    local listeners=,${settings[listeners]:-PLAINTEXT://:9092} controllers=,${settings[controller.listener.names]:-CONTROLLER},
    local between=${settings[inter.broker.listener.name]:-${settings[security.inter.broker.protocol]:-PLAINTEXT}}
    local -a pairs
    local -A scram_users=()
    unset 'settings[client.listener.name]' 'settings[client.listener]' 'settings[client.sasl.mechanism]'
    map=${map^^} listeners=${listeners^^} controllers=${controllers^^}
    IFS=, read -r -a pairs <<<"${map//[[:space:]]/}"
    # A mounted file is the whole configuration, as in Bitnami's image.
    if [[ -n $text ]]; then pairs=(); fi
    for pair in "${pairs[@]}"; do
        listener=${pair%:*} protocol=${pair#*:}
        # A broker logs in at the controllers' listener without having it.
        [[ ${listeners//[[:space:]]/} == *,"$listener":* || $controllers == *,"$listener",* ]] || continue
        if [[ $protocol == *SSL ]]; then
            has_tls=1
            use "KAFKA_TLS_${listener}_CLIENT_AUTH"
            set_client_auth "listener.name.${listener,,}.ssl.client.auth" "$REPLY"
        fi
        if [[ $protocol == SASL_* ]]; then
            [[ $controllers == *,"$listener",* ]] || clients_log_in=1
            add_logins "$listener"
        fi
    done
    if [[ -n $has_tls ]]; then add_tls; fi
    if [[ ${settings[process.roles]-} == controller && -z $text && $map == *SASL_* ]]; then add_users_of_brokers; fi
    if [[ ${settings[process.roles]-} == broker ]] && ((${#scram_users[@]})); then
        warn "Only controllers make users for SCRAM. Give them the same variables for users, or use kafka-configs."
    fi
    for pair in "${!scram_users[@]}"; do
        format_options+=("--add-scram=${pair%% *}=[name=${pair#* },password=\"${scram_users[$pair]}\"]")
    done
    reject_unused
}

# The user expects these variables to secure the node.
reject_unused() {
    local name
    # A controller has no listener for clients, and often shares its variables with the brokers, which use them.
    if [[ ${settings[process.roles]-} == controller && -z $text && $map == *SASL_* && $map != "$PROTOCOLS" ]]; then
        clients_log_in=1
        for name in "${!unused[@]}"; do
            if [[ $name != *_CONTROLLER_* ]]; then unset "unused[$name]"; fi
        done
    fi
    for name in "${!unused[@]}"; do
        if is_tls_setting "$name"; then
            # reject_unread_sources decides whether it would change anything.
            export "$name=${given[$name]}"
        elif [[ -n $clients_log_in && $name != KAFKA_CLIENT_* ]]; then
            warn "${unused[$name]} has no effect, because the nodes do not log in to each other with it."
        else
            continue
        fi
        unset "unused[$name]"
    done
    ((${#unused[@]} == 0)) || refuse "These variables are set, but no listener would use them: ${unused[*]}." \
        "Choose SASL or SSL in KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP, or remove them." \
        "Your own JAAS options, stores or server.properties take their place."
}

# add_logins LISTENER
add_logins() {
    local mechanism mechanisms own='' own_mechanism='' has_plain='' index key options
    local -a users=() passwords=()
    local name='' password=''
    mechanisms=${settings[sasl.enabled.mechanisms]:=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512}
    mechanisms=${settings[listener.name.${1,,}.sasl.enabled.mechanisms]:-$mechanisms}
    if [[ $controllers == *,"$1",* ]]; then
        own=KAFKA_CONTROLLER own_mechanism=${settings[sasl.mechanism.controller.protocol]-}
        [[ -n $own_mechanism ]] || refuse "The listener $1 has SASL, so KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL is needed."
        mechanisms=${settings[listener.name.${1,,}.sasl.enabled.mechanisms]:=$own_mechanism}
    elif [[ $1 == "${between^^}" ]]; then
        own=KAFKA_INTER_BROKER own_mechanism=${settings[sasl.mechanism.inter.broker.protocol]-}
        [[ -n $own_mechanism ]] || refuse "The listener $1 has SASL, so KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL is needed."
    fi
    key=listener.name.${1,,}.plain.sasl.jaas.config
    if [[ ,${mechanisms// /}, == *,PLAIN,* && -z ${settings[$key]-} ]]; then has_plain=1; fi
    if has_jaas_file; then
        # Many files name the JAAS file that Bitnami's image wrote from the variables, and do not supply one.
        if [[ $own == KAFKA_CONTROLLER ]]; then key=KAFKA_CONTROLLER_USER; else key=KAFKA_CLIENT_USERS; fi
        [[ -n ${given[$key]-} ]] || return 0
        if [[ $key == KAFKA_CLIENT_USERS ]] && find_server_jaas_file; then
            refuse "Both $key and $REPLY define users, and the listener $1 would ignore the file. Remove one of them."
        fi
    fi
    for mechanism in ${mechanisms//,/ }; do
        [[ $mechanism == PLAIN || $mechanism == SCRAM-* ]] || continue
        key=listener.name.${1,,}.${mechanism,,}.sasl.jaas.config
        # The user's own JAAS options take precedence, and the variables for users then stay unused.
        if [[ -n ${settings[$key]-} ]]; then continue; fi
        read_users
        options=
        if [[ -n $name ]]; then add_option username "$name" && add_option password "$password"; fi
        if [[ $mechanism == PLAIN ]]; then
            ((${#users[@]})) || refuse "The listener $1 has SASL, so KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS are needed."
            for index in "${!users[@]}"; do add_option "user_${users[index]}" "${passwords[index]}"; done
            settings[$key]="org.apache.kafka.common.security.plain.PlainLoginModule required$options;"
        else
            add_scram_users "$mechanism"
            settings[$key]="org.apache.kafka.common.security.scram.ScramLoginModule required$options;"
        fi
    done
}

# Users for SCRAM are metadata, so a controller makes them, also those for listeners that only brokers have.
add_users_of_brokers() {
    local mechanism mechanisms=${settings[sasl.enabled.mechanisms]:-SCRAM-SHA-256,SCRAM-SHA-512} own='' name='' password=''
    local -a users=() passwords=()
    if [[ -n ${given[KAFKA_INTER_BROKER_USER]-} ]]; then own=KAFKA_INTER_BROKER; fi
    for mechanism in ${mechanisms//,/ }; do
        if [[ $mechanism == SCRAM-* ]]; then
            read_users
            add_scram_users "$mechanism"
        fi
    done
}

# add_scram_users MECHANISM: the caller's `users`.
add_scram_users() {
    local index
    for index in "${!users[@]}"; do
        [[ ${users[index]}${passwords[index]} != *,* ]] || refuse "For SCRAM, ${own}_USER and ${own}_PASSWORD can have no comma."
        scram_users[$1 ${users[index]}]=${passwords[index]}
    done
}

# Sets the caller's `users` and `passwords` to the accounts that may log in, and `name` and `password` to the nodes' own
# account.
read_users() {
    local index
    users=() passwords=()
    if [[ $own != KAFKA_CONTROLLER ]]; then
        use KAFKA_CLIENT_USERS && IFS=$',; \t\n' read -r -a users <<<"${REPLY//$'\n'/ }"
        use KAFKA_CLIENT_PASSWORDS && IFS=$',; \t\n' read -r -a passwords <<<"${REPLY//$'\n'/ }"
        ((${#users[@]} == ${#passwords[@]})) ||
            refuse "KAFKA_CLIENT_USERS has ${#users[@]} entries, and KAFKA_CLIENT_PASSWORDS has ${#passwords[@]}."
        for index in "${!users[@]}"; do
            [[ -n ${users[index]} && -n ${passwords[index]} ]] || refuse "KAFKA_CLIENT_USERS or KAFKA_CLIENT_PASSWORDS has an empty entry."
        done
    fi
    [[ -n $own ]] || return 0
    use "${own}_USER" && name=$REPLY
    use "${own}_PASSWORD" && password=$REPLY
    # Without users for clients the file relies on Bitnami's default user, and nobody could log in.
    if is_alone && [[ $own == KAFKA_CONTROLLER || ${#users[@]} != 0 ]]; then make_up_login; fi
    [[ -n $name && -n $password ]] || refuse "Nodes log in to each other, so ${own}_USER and ${own}_PASSWORD are needed."
    for index in "${!users[@]}"; do
        [[ ${users[index]} == "$name" ]] || continue
        [[ ${passwords[index]} == "$password" ]] || refuse "The user $name has two passwords: ${own}_PASSWORD and a client's."
        return 0
    done
    users+=("$name") passwords+=("$password")
}

# Whether the node is the only voter of its quorum, and a broker too.
is_alone() {
    local quorum=${settings[controller.quorum.voters]-}${settings[controller.quorum.bootstrap.servers]-}
    is_zookeeper_mode || [[ ${settings[process.roles]-broker,controller} == *,* && $quorum != *,* ]]
}

# Completes the caller's `name` and `password`, which no other node has to know. The names are Bitnami's defaults.
make_up_login() {
    local index default=${own#KAFKA_}_user
    name=${name:-${default,,}}
    for index in "${!users[@]}"; do
        if [[ ${users[index]} == "$name" ]]; then password=${password:-${passwords[index]}}; fi
    done
    # The password is new at each start. One for SCRAM is fixed by the first, so the node logs in to itself with PLAIN.
    [[ -z $password && -n $has_plain ]] || return 0
    printf -v password %08x "$SRANDOM" "$SRANDOM" "$SRANDOM" "$SRANDOM"
    given[${own}_PASSWORD]=$password
    if [[ $own == KAFKA_INTER_BROKER ]]; then
        settings[sasl.mechanism.inter.broker.protocol]=PLAIN
    else
        settings[sasl.mechanism.controller.protocol]=PLAIN
    fi
}

# add_option NAME VALUE: to the caller's JAAS `options`.
add_option() {
    local value=${2//\\/\\\\}
    escape "${value//\"/\\\"}"
    options+=" $1=\"$REPLY\""
}

# escape TEXT: as the value of a property, in REPLY.
escape() {
    REPLY=${1//\\/\\\\}
    REPLY=${REPLY//$'\r'/\\r}
    REPLY=${REPLY//$'\n'/\\n}
}

has_jaas_file() {
    [[ ${KAFKA_OPTS-} == *java.security.auth.login.config=* ]]
}

# A mounted JAAS file is used even if no option names it.
name_jaas_file() {
    local file
    for file in {"${KAFKA_MOUNTED_CONF_DIR:-$BITNAMI_MOUNTED_DIR}",/opt/bitnami/kafka/config}/kafka_jaas.conf; do
        if [[ -f $file ]] && ! has_jaas_file; then export KAFKA_OPTS="-Djava.security.auth.login.config=$file ${KAFKA_OPTS-}"; fi
    done
}

add_tls() {
    local certs=$BITNAMI_CONFIG/certs type trusted password
    use KAFKA_TLS_CLIENT_AUTH
    set_client_auth ssl.client.auth "$REPLY"
    : "${settings[ssl.client.auth]:=required}"
    # Key stores and trust stores that are configured with Kafka's own settings also take precedence.
    if [[ -n ${settings[ssl.keystore.location]-}${settings[ssl.keystore.key]-} && ! -e $certs/kafka.keystore.jks &&
        ! -e $certs/kafka.keystore.key ]]; then return; fi
    use KAFKA_TLS_TYPE && type=${REPLY:-JKS} && type=${type^^}
    use KAFKA_TLS_TRUSTSTORE_FILE && trusted=${REPLY:-$certs/kafka.truststore.${type,,}}
    use KAFKA_CERTIFICATE_PASSWORD && escape "$REPLY" && password=$REPLY
    cmp -s "${settings[ssl.truststore.location]:-$trusted}" "$trusted" || [[ ! -r $trusted ]] ||
        refuse "A variable sets ssl.truststore.location, but $trusted would be used. Name the trust store in KAFKA_TLS_TRUSTSTORE_FILE."
    settings+=([ssl.keystore.type]="$type" [ssl.truststore.type]="$type" [ssl.truststore.location]="$trusted")
    if [[ -n $password ]]; then settings[ssl.key.password]=$password; fi
    case $type in
        JKS)
            expect_certificates "$certs/kafka.keystore.jks" "$trusted"
            settings[ssl.keystore.location]=$certs/kafka.keystore.jks
            if [[ -n $password ]]; then settings+=([ssl.keystore.password]="$password" [ssl.truststore.password]="$password"); fi
            ;;
        PEM)
            expect_certificates "$certs"/kafka.keystore.{key,pem} "$trusted"
            unset 'settings[ssl.keystore.location]'
            read_text "$certs/kafka.keystore.key" && escape "$REPLY" && settings[ssl.keystore.key]=$REPLY
            read_text "$certs/kafka.keystore.pem" && escape "$REPLY" && settings[ssl.keystore.certificate.chain]=$REPLY
            ;;
        *) refuse "KAFKA_TLS_TYPE is $type, but must be JKS or PEM." ;;
    esac
}

# set_client_auth KEY VALUE
set_client_auth() {
    [[ -n $2 ]] || return 0
    [[ ${settings[$1]:=$2} == "$2" ]] || refuse "A variable sets $1 to ${settings[$1]}, and one of KAFKA_TLS_* to $2. Remove one of them."
}

expect_certificates() {
    local file
    for file; do
        [[ -f $file && -r $file ]] || refuse "A listener has TLS, and $file is not a file that user $EUID can read."
    done
}
