# Two services that every Envoy of the pool reaches by their labels, and the agent of this machine, which reads them.
name: machine
services:
  agent:
    image: rollcall:${ROLLCALL_VERSION:?the tag that docker load has said}
    command: [agent]
    network_mode: host # Envoys connect to the address of the machine
    pid: host # it sees a program end before the container engine does
    user: "0" # who may use the socket
    read_only: true
    volumes:
      - /var/run:/var/run:ro # The whole directory, because the engine replaces its socket when it restarts.
      - /etc/rollcall/machine:/data/machine # The files that rollcall join has written.
    restart: always

  web:
    image: python:3.13-slim
    command: [python3, -m, http.server, "8000"]
    stop_signal: SIGINT # at which Python ends
    ports: ["8000"] # at any free port of the machine
    labels:
      rollcall.service: "" # web, as it is called here
      rollcall.health: /

  api:
    image: python:3.13-slim
    command: [python3, -m, http.server, "8000"]
    stop_signal: SIGINT
    ports: ["8000"]
    labels:
      rollcall.service: shop-api
      rollcall.health: /
      rollcall.tag.version: "2"
