# Flags of rollcall eds: man rollcall-eds. Check a change with
#   rollcall eds --config /etc/rollcall/eds.yaml --check
# Without gossip, xds and http, this server listens on this machine alone.
data-dir: /var/lib/rollcall
#gossip: 10.0.0.5:7946
#join: [10.0.0.6, 10.0.0.7]
#gossip-key-file: /etc/rollcall/gossip.key
ip: 127.0.0.1
