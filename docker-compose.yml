# Three brokers, each of them a controller too: clients on this machine reach
# them at 127.0.0.1:9092, :9192 and :9292, containers of this project at
# gregor-1:19092, gregor-2:19092 and gregor-3:19092. One at a time may be down.
# Containers find the schema registry at gregor-1:8081. For this machine, add
# "127.0.0.1:8081:8081" to the ports of gregor-1.
x-gregor: &gregor
  build: .
  restart: unless-stopped

x-environment: &environment
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@gregor-1:9093,2@gregor-2:9093,3@gregor-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: HOST://0.0.0.0:9092,DOCKER://0.0.0.0:19092,CONTROLLER://0.0.0.0:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,DOCKER:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: DOCKER
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  gregor-1:
    <<: *gregor
    hostname: gregor-1
    ports:
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:9644:9644"
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,DOCKER://gregor-1:19092
    volumes:
      - data-1:/var/lib/kafka/data

  gregor-2:
    <<: *gregor
    hostname: gregor-2
    ports:
      - "127.0.0.1:9192:9092"
      - "127.0.0.1:9744:9644"
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9192,DOCKER://gregor-2:19092
    volumes:
      - data-2:/var/lib/kafka/data

  gregor-3:
    <<: *gregor
    hostname: gregor-3
    ports:
      - "127.0.0.1:9292:9092"
      - "127.0.0.1:9844:9644"
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9292,DOCKER://gregor-3:19092
    volumes:
      - data-3:/var/lib/kafka/data

volumes:
  data-1:
  data-2:
  data-3:
