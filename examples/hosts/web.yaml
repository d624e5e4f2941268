service: web
port: 9000
health: /
zone: a
program: [python3, -m, http.server, 9000]
