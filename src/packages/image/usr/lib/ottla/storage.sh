# shellcheck shell=bash
# Where the data of a container are, and whether they outlive it. Results are in REPLY.
. /usr/lib/ottla/common.sh

VOLUME=/var/lib/kafka/data
BITNAMI_DATA=/bitnami/kafka/data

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

# choose_data_dir USUAL: chooses the volume. Kafka's usual directory is kept if it has data or a mount, or if the volume
# is not writable. A tmpfs at /tmp does not count: with --read-only, podman mounts one unasked.
choose_data_dir() {
    mount_kind /tmp
    if [[ -e $1 || ! -w $VOLUME ]]; then
        REPLY=$1
    elif [[ $REPLY == lasting && ! -e $VOLUME/meta.properties ]]; then
        warn "/tmp is a mount, so the data are in $1, not in $VOLUME. If /tmp is scratch space, set KAFKA_LOG_DIRS=$VOLUME."
        REPLY=$1
    else
        REPLY=$VOLUME
    fi
}

# first_data_dir FILE
first_data_dir() {
    property "$1" log.dirs
    [[ -n $REPLY ]] || property "$1" log.dir
    REPLY=${REPLY:-/tmp/kafka-logs}
    REPLY=${REPLY%%,*}
}

# warn_of_data_dir DIRECTORY: before it is formatted.
warn_of_data_dir() {
    local other existing=$1
    while [[ ! -e $existing && $existing == /*/* ]]; do existing=${existing%/*}; done
    if [[ -e $existing && ! -w $existing ]]; then
        warn "User $EUID cannot write to $existing, so formatting will fail. Make it writable, or use a named volume."
    fi
    for other in "$VOLUME" "$BITNAMI_DATA" /tmp/kraft-combined-logs; do
        if [[ -e $other/meta.properties ]]; then warn "$other contains a node's data, but this node starts without data in $1."; fi
    done
    if [[ $1 == "$VOLUME" ]]; then return; fi
    mount_kind "$1"
    [[ -n $REPLY ]] || warn "$1 is in no volume: the data go away with the container. The image's volume is $VOLUME."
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
