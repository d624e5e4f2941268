# Flags of rollcall agent: man rollcall-agent. Which containers would be served, and why others not, says
#   rollcall agent --config /etc/rollcall/agent.yaml --check
# Without join, the agent looks for an EDS server on this machine, unless that has joined a fleet (rollcall join).
#join: [10.0.0.5, 10.0.0.6]
#gossip-key-file: /etc/rollcall/gossip.key
#containers: /var/run/docker.sock
