# The public front end and Redis, for the first machine.
services:
  front:
    image: caddy:2
    command: [caddy, run, --config, /etc/caddy/Caddyfile]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro"]
    extra_hosts: ["api:169.254.80.80"]
    ports: ["${PRIVATE_IP:?the private address of this machine}::8080"]
    labels:
      rollcall.service: front
      rollcall.health: /healthz
    restart: unless-stopped

  cache:
    image: redis:7
    command: [redis-server, --requirepass, "${REDIS_PASSWORD:?the same password on both machines}"]
    ports: ["${PRIVATE_IP}::6379"]
    labels:
      rollcall.service: cache
      rollcall.protocol: tcp
      rollcall.internal: "true"
    restart: unless-stopped
