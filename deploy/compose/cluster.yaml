# Three nodes on one machine, at http://localhost:7942, :7952 and :7962. See docs/deploying.md.
name: narad-cluster

x-node: &node
  build:
    context: ../..
    dockerfile: deploy/image/Dockerfile
  healthcheck:
    test: [CMD, narad, server, health, --ready]
    interval: 5s
    start_period: 2m
  read_only: true
  restart: unless-stopped
  stop_grace_period: 60s

x-settings: &settings
  NARAD_ADMIN_PASSWORD: ${NARAD_ADMIN_PASSWORD:?set it to the first password of the user admin}
  NARAD_CLUSTER_SECRET: ${NARAD_CLUSTER_SECRET:?set it to the output of openssl rand -base64 32}
  NARAD_CLUSTER_PEERS: n1@n1:7943,n2@n2:7943,n3@n3:7943
  NARAD_CLUSTER_INITIAL_MEMBERS: n1,n2,n3
  NARAD_TOPIC_DEFAULT_REPLICAS: "3"
  # The Raft port is not published. Only this machine and the containers on this project's network reach it.
  NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT: "true"

services:
  n1:
    <<: *node
    environment:
      <<: *settings
      NARAD_NODE_ID: n1
    ports: ["127.0.0.1:7942:7942"]
    volumes: ["n1:/var/lib/narad"]
  n2:
    <<: *node
    environment:
      <<: *settings
      NARAD_NODE_ID: n2
    ports: ["127.0.0.1:7952:7942"]
    volumes: ["n2:/var/lib/narad"]
  n3:
    <<: *node
    environment:
      <<: *settings
      NARAD_NODE_ID: n3
    ports: ["127.0.0.1:7962:7942"]
    volumes: ["n3:/var/lib/narad"]

volumes:
  n1:
  n2:
  n3:
