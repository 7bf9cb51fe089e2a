# shellcheck shell=bash
# Where the data of a container are, and whether they outlive it. Results are in REPLY.
. /usr/lib/ottla/common.sh

VOLUME=/var/lib/kafka/data
BITNAMI_DATA=/bitnami/kafka/data
# wurstmeister/kafka puts the host name in the directory's name, which would lose the data when the container is replaced.
WURSTMEISTER_DATA=/kafka/ottla-logs
# Every directory that a node gets without naming it, in some configuration.
DEFAULT_DATA_DIRS=("$VOLUME" /tmp/kafka-logs /tmp/kraft-combined-logs "$BITNAMI_DATA" "$WURSTMEISTER_DATA")

# mount_kind PATH: `memory` or `lasting` for the mount that PATH lies in, or nothing for the container's own files.
# A directory that is bound from a tmpfs of the host outlives the container too.
mount_kind() {
    local line root point mounts
    REPLY=
    mapfile -t mounts </proc/self/mountinfo
    for line in "${mounts[@]}"; do
        line=${line#* * * }
        root=${line%% *} line=${line#* }
        printf -v point %b "${line%% *}"
        [[ $point != / && $1/ == "$point"/* ]] || continue
        if [[ $root == / && $line == *" - tmpfs "* ]]; then REPLY=memory; else REPLY=lasting; fi
    done
}

# choose_data_dir USUAL…: the directory that has data, or else the first of Kafka's usual directories that is a mount or
# a link, or else the volume. A mount at /tmp does not count, because it is usually scratch space.
choose_data_dir() {
    local usual
    if find_data; then return; fi
    REPLY=$VOLUME
    for usual; do
        if [[ -L $usual ]] || is_mount_point "$usual"; then REPLY=$usual && return; fi
    done
}

# The default directory that has a node's data. It fails if there is none, and stops the container if there are several.
find_data() {
    local directory
    REPLY=
    for directory in "${DEFAULT_DATA_DIRS[@]}"; do
        [[ -e $directory/meta.properties && ! $directory -ef $REPLY ]] || continue
        [[ -z $REPLY ]] || refuse "Both $REPLY and $directory contain a node's data. Choose one with KAFKA_LOG_DIRS=$REPLY" \
            "or KAFKA_LOG_DIRS=$directory, or remove the other."
        REPLY=$directory
    done
    [[ -n $REPLY ]]
}

# first_data_dir FILE
first_data_dir() {
    property "$1" log.dirs
    [[ -n $REPLY ]] || property "$1" log.dir
    REPLY=${REPLY:-/tmp/kafka-logs}
    REPLY=${REPLY%%,*}
}

# check_new_data_dir FILE: before the first data directory is formatted.
check_new_data_dir() {
    local directory existing other own
    first_data_dir "$1"
    directory=$REPLY existing=$REPLY
    property "$1" log.dirs && own=$REPLY
    property "$1" metadata.log.dir && own=,${own//[[:space:]]/},$REPLY,
    for other in "${DEFAULT_DATA_DIRS[@]}"; do
        [[ ! -e $other/meta.properties || ${own//\/,/,} == *,"$other",* ]] ||
            refuse "$other contains a node's data, but this node would start without data in $directory. To keep the" \
                "data, set KAFKA_LOG_DIRS=$other, or move it. To start without it, remove that volume."
    done
    while [[ ! -e $existing && $existing == /*/* ]]; do existing=${existing%/*}; done
    if [[ -e $existing && ! -w $existing ]]; then
        warn "User $EUID cannot write to $existing, so formatting will fail. Make it writable, or use a named volume."
    fi
    if [[ $directory == "$VOLUME" ]]; then return; fi
    mount_kind "$directory"
    [[ -n $REPLY ]] || warn "$directory is in no volume: the data go away with the container. The image's volume is $VOLUME."
}

# refuse_data_of_zookeeper FILE: a new controller knows none of the topics, and the broker would set their logs aside.
# A broker that was migrated may still have such a directory, so this concerns only a node that is a controller too.
refuse_data_of_zookeeper() {
    local directory
    first_data_dir "$1"
    directory=$REPLY
    [[ -r $directory/meta.properties && ! -e $directory/__cluster_metadata-0 ]] || return 0
    property "$directory/meta.properties" version
    [[ $REPLY == 0 ]] || return 0
    property "$1" process.roles
    [[ $REPLY == *controller* ]] || return 0
    property "$1" metadata.log.dir
    [[ -n $REPLY && -e $REPLY/__cluster_metadata-0 ]] ||
        refuse "$directory was written by a broker with ZooKeeper, and the topics' metadata are there. Nothing was changed." \
            "Begin with a new, empty volume; or keep the topics, and migrate the cluster to KRaft with Apache Kafka 3.9 first."
}
