#!/bin/bash
# The command of wurstmeister/kafka.
exec /etc/kafka/docker/run
