# A development service for Redpanda. List items contain spaces, and the client's command omits `rpk`.
services:
  bus:
    image: ottla
    command:
      - redpanda start
      - --mode dev-container
      - --kafka-addr inside://0.0.0.0:29092,outside://0.0.0.0:19092
      - --advertise-kafka-addr=inside://bus:29092,outside://localhost:19092
      - --pandaproxy-addr 0.0.0.0:8082
    ports: ["19092:19092"]
    volumes: ["data:/var/lib/redpanda/data"]
    healthcheck:
      test: rpk cluster health | grep -E 'Healthy:.+true'
      retries: 1000
  client:
    image: ottla
    depends_on:
      bus: {condition: service_healthy}
    command: topic create orders -p 3 --if-not-exists -X brokers=bus:29092
  script-client:
    image: ottla
    depends_on:
      bus: {condition: service_healthy}
    entrypoint: [bash, -ec]
    command:
      - |
        curl -fs bus:9644/v1/brokers | grep '"node_id"'
        # The admin address decides, even if the variable names another broker.
        RPK_BROKERS=localhost:9092 rpk cluster config set auto_create_topics_enabled false -X admin.hosts=bus:9644
        export RPK_BROKERS=bus:29092
        rpk topic describe payments >/dev/null 2>&1 || rpk topic create payments
        rpk topic alter-config payments --set retention.ms=-1
volumes: {data: {}}
