rollcall_applications:
  web:
    service: web
    port: 9000
    health: /
    program: [python3, -m, http.server, 9000]
