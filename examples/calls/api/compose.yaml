# The internal API, for the second machine.
services:
  api:
    image: python:3.15-slim
    command: [python3, /app/api.py]
    stop_signal: SIGINT # As a container's first process, Python ignores SIGTERM.
    volumes: ["./api.py:/app/api.py:ro"]
    environment:
      REDIS_PASSWORD: ${REDIS_PASSWORD:?the same password on both machines}
    extra_hosts: ["cache:169.254.83.157"] # rollcall services prints the address of each TCP service.
    ports: ["${PRIVATE_IP:?the private address of this machine}::8080"]
    labels:
      rollcall.service: api
      rollcall.health: /healthz
      rollcall.internal: "true"
    restart: unless-stopped
