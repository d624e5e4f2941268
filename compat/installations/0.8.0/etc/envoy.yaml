# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: 532fd53796d379f0
# Each setting is a flag of the command that `rollcall envoy run --help` describes.
# To apply a change, run: systemctl reload rollcall-envoy

# Get the routes to all services from the EDS servers. Without https, Envoy listens on 127.0.0.1:10000.
dynamic: true

# Serve HTTPS on port 443 with the fleet's certificates, and redirect port 80.
https: true
