# One node, with its API and console at http://localhost:7942. See docs/deploying.md.
name: narad

services:
  n1:
    build:
      context: ../..
      dockerfile: deploy/image/Dockerfile
    environment:
      NARAD_NODE_ID: n1
      NARAD_ADMIN_PASSWORD: ${NARAD_ADMIN_PASSWORD:?set it to the first password of the user admin}
    ports: ["127.0.0.1:7942:7942"]
    volumes: ["n1:/var/lib/narad"]
    healthcheck:
      test: [CMD, narad, server, health, --ready]
      interval: 5s
      start_period: 2m
    read_only: true
    restart: unless-stopped
    stop_grace_period: 60s

volumes:
  n1:
