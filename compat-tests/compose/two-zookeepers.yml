# Two clusters, and an init container that addresses them by their ZooKeepers. Each topic must reach the right one.
services:
  kafka-east:
    image: ottla
    extra_hosts: ["zookeeper-east:127.0.0.1"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper-east:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-east:29092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  kafka-west:
    image: ottla
    extra_hosts: ["zookeeper-west:127.0.0.1"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper-west:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-west:7092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  client:
    image: ottla
    depends_on: [kafka-east, kafka-west]
    command:
      - bash
      - -ec
      - |
        cub kafka-ready -z zookeeper-east:2181 1 100
        cub kafka-ready -b kafka-west:7092 1 100
        kafka-topics --zookeeper zookeeper-west:2181 --create --if-not-exists --topic west
        kafka-topics --zookeeper zookeeper-east:2181 --create --if-not-exists --topic east
        test "$$(kafka-topics --bootstrap-server kafka-east:29092 --list --topic 'east|west')" = east
        test "$$(OTTLA_BOOTSTRAP_SERVER=kafka-west:7092 kafka-topics --zookeeper any --list)" = west
