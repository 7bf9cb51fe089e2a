#!/bin/sh
# Process 1 of a node: node.sh NAME. It runs in the node's own namespaces, in the directory that hosts.py has prepared.
set -eu
[ $$ = 1 ] || { echo "node.sh mounts over system directories, so it must run in its own namespaces" >&2; exit 1; }
hostname "$1"
mkdir "$1" "$1/mnt" "$1/tmp"
# The working directory may be below one of the mount points, so its paths must stay relative.
mount --no-canonicalize --rbind opt /opt
mount --no-canonicalize --bind "$1/mnt" /mnt
mount --no-canonicalize --bind "$1/tmp" /tmp
mount --bind /opt/ssh/passwd /etc/passwd
exec /opt/openssh/usr/sbin/sshd -D -e -f /opt/ssh/sshd_config
