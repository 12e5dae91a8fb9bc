# One node. Start it with "docker compose up -d". See docs/start/install.md.
#
# Programs on this machine connect to localhost:9092, and other services in this file to gregor:19092. The console is
# at http://localhost:9464, and PostgreSQL clients use port 9432. Clients do not log in, so the ports are published
# only on this machine.
name: gregor
services:
  gregor:
    image: ${GREGOR_IMAGE:-gregor}
    command: [start, --insecure]
    environment:
      GREGOR_LISTEN: DOCKER://0.0.0.0:19092,HOST://0.0.0.0:9092
      GREGOR_ADVERTISE: DOCKER://gregor:19092,HOST://localhost:9092
      GREGOR_LISTENER_SECURITY_PROTOCOL_MAP: DOCKER:PLAINTEXT,HOST:PLAINTEXT
      GREGOR_POSTGRES: 0.0.0.0:9432
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9464:9464", "127.0.0.1:9432:9432"]
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, gregor, health], interval: 5s, start_period: 1m}
    restart: unless-stopped
    stop_grace_period: 3m
volumes:
  data:
