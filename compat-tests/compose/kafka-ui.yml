# Settings read in provectus/kafka-ui, documentation/compose/kafka-ui.yaml at 05972821 (cp-kafka 5.3).
# A second container makes topics. It uses --zookeeper and --broker-list, which Kafka 4 has dropped.
services:
  kafka1:
    image: ottla
    ports: ["9093:9093", "9998:9998"]
    extra_hosts: ["zookeeper1:127.0.0.1"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper1:2181
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:29092,PLAINTEXT_HOST://localhost:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_JMX_OPTS: -Dcom.sun.management.jmxremote -Djava.rmi.server.hostname=kafka1
      JMX_PORT: 9998
  client:
    image: ottla
    depends_on: [kafka1]
    command: >
      bash -c 'cub kafka-ready -b kafka1:29092 1 30 &&
      kafka-topics --zookeeper zookeeper1:2181 --create --if-not-exists --topic second.users --partitions 3 --replication-factor 1 &&
      echo {} | kafka-console-producer --broker-list kafka1:29092 -topic second.users'
