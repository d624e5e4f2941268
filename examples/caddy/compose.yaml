services:
  caddy:
    image: caddy:2
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro", "./public:/srv:ro"]
    ports: ["10.0.0.7::8080"]
    labels:
      rollcall.service: site
      rollcall.route: example.org
      rollcall.health: /healthz
    restart: unless-stopped
