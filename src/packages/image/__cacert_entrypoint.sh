#!/bin/bash
# The entry point of apache/kafka, and that of Bitnami's image. People who wrap the start name them.
exec "$@"
