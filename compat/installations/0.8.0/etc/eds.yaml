# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: 5b0ef3a95fa449a3
# Each setting is a flag of the command that `rollcall eds --help` describes.
# To apply a change, run: systemctl restart rollcall-eds

# The directory for the database, which rollcall backup saves.
data-dir: /var/lib/rollcall

# The address on which this server listens. Other machines cannot join while it is 127.0.0.1.
ip: 127.0.0.1

# The file that lists the host names which services may claim.
route-policy: /etc/rollcall/route-policy.yaml

# Obtain and renew a certificate for each routed host.
auto-https: true

# The CA that issues the certificates. It must be the same on every EDS server.
acme-directory: https://127.0.0.1:14000/dir

# The root certificates that verify the CA's server.
acme-ca: /etc/rollcall/acme-ca.pem
