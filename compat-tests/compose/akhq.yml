# Settings read in tchiotludo/akhq, docker-compose.yml at 0109bea7 (cp-kafka).
# ZooKeeper with the broker id 0, and a volume above the image's.
services:
  kafka:
    image: ottla
    volumes: ["data:/var/lib/kafka:Z"]
    extra_hosts: ["zookeeper:127.0.0.1"]
    environment:
      KAFKA_BROKER_ID: 0
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_NUM_PARTITIONS: 12
      KAFKA_COMPRESSION_TYPE: gzip
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_JMX_PORT: 9091
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
volumes: {data: {}}
