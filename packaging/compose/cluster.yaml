# Three nodes. Start them with "docker compose -f cluster.yaml up -d". See docs/start/install.md.
#
# Programs on this machine connect to localhost:9092, and other services in this file to gregor-0:19092. The console is
# at http://localhost:9464, and PostgreSQL clients use port 9432. Clients do not log in, so the ports are published
# only on this machine.
name: gregor-cluster

x-node: &node
  image: ${GREGOR_IMAGE:-gregor}
  command: [start, --insecure, --create-cluster]
  healthcheck: {test: [CMD, gregor, health], interval: 5s, start_period: 1m}
  restart: unless-stopped
  stop_grace_period: 3m

x-environment: &environment
  GREGOR_JOIN: gregor-0:19092,gregor-1:19092,gregor-2:19092
  GREGOR_LISTEN: DOCKER://0.0.0.0:19092,HOST://0.0.0.0:9092
  GREGOR_LISTENER_SECURITY_PROTOCOL_MAP: DOCKER:PLAINTEXT,HOST:PLAINTEXT
  GREGOR_POSTGRES: 0.0.0.0:9432

services:
  gregor-0:
    <<: *node
    environment:
      <<: *environment
      GREGOR_NODE_ID: 0
      GREGOR_ADVERTISE: DOCKER://gregor-0:19092,HOST://localhost:9092
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9464:9464", "127.0.0.1:9432:9432"]
    volumes: ["data-0:/data"]
  gregor-1:
    <<: *node
    environment:
      <<: *environment
      GREGOR_NODE_ID: 1
      GREGOR_ADVERTISE: DOCKER://gregor-1:19092,HOST://localhost:9093
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:9465:9464", "127.0.0.1:9433:9432"]
    volumes: ["data-1:/data"]
  gregor-2:
    <<: *node
    environment:
      <<: *environment
      GREGOR_NODE_ID: 2
      GREGOR_ADVERTISE: DOCKER://gregor-2:19092,HOST://localhost:9094
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:9466:9464", "127.0.0.1:9434:9432"]
    volumes: ["data-2:/data"]

volumes:
  data-0:
  data-1:
  data-2:
