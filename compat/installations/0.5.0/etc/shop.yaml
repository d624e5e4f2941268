# Flags of rollcall run: man rollcall-run. A copy of this file as web.yaml is for
#   systemctl enable --now rollcall@web
service: shop
port: 29000
health: /
program: [python3, -m, http.server, 29000]
# Started means in service, not only in the pool, where there are Envoys:
#ready: serving
# Not on a machine that has joined (rollcall join), which has these:
#join: [10.0.0.5, 10.0.0.6]
#gossip-key-file: /etc/rollcall/gossip.key
