# Settings for the Envoy of `rollcall init --calls`. Each is a flag of `rollcall envoy run`.
# The unit sets dynamic, listen, admin and node-id, so you cannot change those here.
# To apply a change, run: systemctl reload rollcall-calls

# A service with the protocol tcp or tcp-pool needs no entry here. Any other can get a port of its own on 169.254.80.81.
#tcp: [169.254.80.81:6379=cache]
