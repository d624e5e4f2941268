# Two services with rollcall labels, and the agent that reads the labels and registers the containers.
name: machine
services:
  agent:
    image: rollcall:${ROLLCALL_VERSION:?the tag that docker load has said}
    command: [agent]
    network_mode: host # The agent registers the machine's own address.
    pid: host # This lets the agent notice an exit before the container engine does.
    cgroup: host # This lets the agent see which program has the port of a container with host networking.
    user: "0" # Only root may use the engine's socket.
    read_only: true
    volumes:
      - /var/run:/var/run:ro # The whole directory, because the engine replaces its socket when it restarts.
      - /etc/rollcall/machine:/data/machine # The files that rollcall join has written.
    restart: always

  web:
    image: python:3.15-slim
    command: [python3, -m, http.server, "8000"]
    stop_signal: SIGINT # As a container's first process, Python ignores SIGTERM.
    # The engine publishes this on a free port, and only on the machine's private address.
    ports: ["${PRIVATE_IP:?the private address of this machine}::8000"]
    labels:
      rollcall.service: web # The name is valid in the whole fleet, so no other project should use it.
      rollcall.health: /

  api:
    image: python:3.15-slim
    command: [python3, -m, http.server, "8000"]
    stop_signal: SIGINT
    ports: ["${PRIVATE_IP}::8000"]
    labels:
      rollcall.service: shop-api
      rollcall.health: /
      rollcall.tag.version: "2"
