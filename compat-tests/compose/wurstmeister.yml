# The usual service for wurstmeister/kafka: no listeners and no replication factors.
services:
  kafka:
    image: ottla
    ports: ["19092:9092"]
    volumes: ["data:/kafka"]
    extra_hosts: ["zookeeper:127.0.0.1"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_HOST_NAME: localhost
      KAFKA_ADVERTISED_PORT: 19092
      KAFKA_CREATE_TOPICS: orders:3:1
volumes: {data: {}}
