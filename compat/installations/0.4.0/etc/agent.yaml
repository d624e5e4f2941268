# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: 73cccd5257ea940b
# Each setting is a flag of the command that `rollcall agent --help` describes.
# To apply a change, run: systemctl restart rollcall-agent

# The socket of the container engine.
containers: /run/podman/podman.sock
