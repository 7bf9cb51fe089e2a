# shellcheck shell=bash
# From a properties file to a running node. Each function takes that file.
. /usr/lib/ottla/common.sh
. /usr/lib/ottla/storage.sh

is_formatted() {
    first_data_dir "$1"
    [[ -e $REPLY/meta.properties ]]
}

# Further arguments are those of kafka-storage.
format_storage() {
    local id=${CLUSTER_ID:-$DEFAULT_CLUSTER_ID}
    if is_formatted "$1"; then refuse_data_of_zookeeper "$1"; else check_new_data_dir "$1"; fi
    echo "===> Using provided cluster id $id ..."
    kafka-storage format --ignore-formatted --cluster-id="$id" --config "$@" || exit
}

# Runs kafka-storage for the lines that users append to `ensure`, which often format with a new random id at every
# startup. Kafka 3.3 skipped a formatted directory without comparing ids, but Kafka 4 fails.
storage_tool_with_stored_id() {
    local word previous='' file='' id='' others=()
    for word; do
        case $previous,$word in
            -t,* | --cluster-id,*) id=$word ;;
            -c,* | --config,*) file=$word ;;
            *,-t=* | *,--cluster-id=*) id=${word#*=} ;;
            *,-c=* | *,--config=*) file=${word#*=} ;;
            *,-t | *,--cluster-id | *,-c | *,--config) ;;
            *) others+=("$word") ;;
        esac
        previous=$word
    done
    if [[ "$* " == format*\ @(-g|--ignore-formatted)\ * && -n $id && -r $file ]] && is_formatted "$file"; then
        property "$REPLY/meta.properties" cluster.id
        if [[ -n $REPLY && $REPLY != "$id" ]]; then
            warn "The data is already formatted with cluster id $REPLY, so $id is ignored. A new id needs an empty volume."
            set -- "${others[@]}" --cluster-id="$REPLY" --config "$file"
        fi
    fi
    command kafka-storage "$@"
}

# Further arguments are those of kafka-server-start.
become_node() {
    refuse_data_of_zookeeper "$1"
    if [[ -z ${OTTLA_LOG-} && -n ${KAFKA_LOG4J_ROOT_LOGLEVEL-}${KAFKA_LOG4J_LOGGERS-} ]]; then
        # Kafka's log4j file has levels for these two, so the root's level does not hide the lines that harnesses wait for.
        export OTTLA_LOG="${KAFKA_LOG4J_ROOT_LOGLEVEL:-INFO},kafka=INFO,org.apache.kafka=INFO,${KAFKA_LOG4J_LOGGERS-}"
    fi
    # The id is for formatting only: a harness may have formatted with another one.
    unset CLUSTER_ID
    if is_zookeeper_mode; then exec /usr/lib/ottla/zookeeper-mode "$@"; fi
    exec kafka-server-start "$@"
}
