# An EDS server, an Envoy and a program in three languages. The network is this file's alone, so its
# members need no key: ROLLCALL_INSECURE. Hosts that others can reach do (docs/security.md).
name: rollcall
services:
  eds:
    image: rollcall:${ROLLCALL_VERSION:?the tag that docker load has said}
    command: [eds, --gossip, "10.77.0.254:7946", --xds, "10.77.0.254:18000", --http, "0.0.0.0:8080"]
    environment: &open {ROLLCALL_INSECURE: "true"}
    read_only: true
    volumes: ["data:/data"]
    ports: ["127.0.0.1:8080:8080"]
    networks: {fleet: {ipv4_address: 10.77.0.254}} # others get theirs from the start of the subnet

  envoy:
    image: envoyproxy/envoy:v1.40.2
    command: [envoy, -c, /etc/envoy/envoy.yaml]
    volumes: ["./envoy.yaml:/etc/envoy/envoy.yaml:ro"]
    ports: ["127.0.0.1:10000:10000"]
    networks: [fleet]
    depends_on: [eds]

  python:
    build: &wrapped
      context: python
      dockerfile: ../Dockerfile
      args: {BASE: "python:3.15-slim", ROLLCALL_VERSION: "${ROLLCALL_VERSION}"}
    command: [--service, python, --port, "9000", --health, /healthz, --join, 10.77.0.254, --, python3, server.py]
    environment: *open
    stop_grace_period: 30s # it drains first
    networks: [fleet]
    depends_on: &last [envoy] # so it stops first, and can drain

  node:
    build:
      <<: *wrapped
      context: node
      args: {BASE: "node:26-slim", ROLLCALL_VERSION: "${ROLLCALL_VERSION}"}
    command: [--service, node, --port, "9000", --health, /healthz, --join, 10.77.0.254, --, node, server.js]
    environment: *open
    stop_grace_period: 30s
    networks: [fleet]
    depends_on: *last

  go: # registers itself, with the library
    build: {context: ../.., dockerfile: examples/compose/go/Dockerfile}
    command: [/server, 10.77.0.254]
    stop_grace_period: 30s
    networks: [fleet]
    depends_on: *last

networks:
  fleet:
    ipam: {config: [{subnet: 10.77.0.0/24}]}
volumes:
  data:
