# Settings for the Envoy of `rollcall init --calls`. Each is a flag of `rollcall envoy run`.
# The unit sets dynamic, listen, admin and node-id, so you cannot change those here.
# To apply a change, run: systemctl reload rollcall-calls

# Give each database a port of its own on 169.254.80.81, which other machines cannot reach.
#tcp: [169.254.80.81:6379=cache]
