# Settings read in getsentry/self-hosted, docker-compose.yml at 005c4931 (cp-kafka 7.6).
# ZooKeeper without a broker id, a quiet log, named volumes, and services that wait for `nc -z`.
services:
  kafka:
    image: ottla
    restart: unless-stopped
    volumes: ["data:/var/lib/kafka/data", "log:/var/lib/kafka/log", "secrets:/etc/kafka/secrets"]
    healthcheck:
      test: nc -z localhost 9092
      timeout: 10s
      retries: 30
    extra_hosts: ["zookeeper:127.0.0.1"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 1
      KAFKA_LOG_RETENTION_HOURS: 24
      KAFKA_MESSAGE_MAX_BYTES: 50000000
      KAFKA_MAX_REQUEST_SIZE: 50000000
      KAFKA_LOG4J_LOGGERS: kafka.cluster=WARN,kafka.controller=WARN,kafka.log=WARN,kafka.server=WARN,kafka.zookeeper=WARN
      KAFKA_LOG4J_ROOT_LOGLEVEL: WARN
      KAFKA_TOOLS_LOG4J_LOGLEVEL: WARN
      CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
  client:
    image: ottla
    depends_on: {kafka: {condition: service_healthy}}
    command: kafka-topics --bootstrap-server kafka:9092 --create --if-not-exists --topic events
volumes: {data: {}, log: {}, secrets: {}}
