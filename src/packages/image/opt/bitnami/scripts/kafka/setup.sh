#!/bin/bash
# Writes the configuration from Bitnami's variables, and formats what is not formatted.
. /etc/kafka/docker/bash-config
. /usr/lib/ottla/bitnami.sh

name_jaas_file
set_up
