# Flags of rollcall envoy run: man rollcall-envoy-run. Check a change with
#   rollcall envoy run --config /etc/rollcall/envoy.yaml --check
# Without listen, Envoy takes requests from this machine alone, at port 10000.
dynamic: true
listen: ":443"
redirect: ":80"
tls-dir: /var/lib/rollcall-envoy/certificates
