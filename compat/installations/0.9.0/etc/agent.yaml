# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: e3d45e9937294f98
# Each setting is a flag of the command that `rollcall agent --help` describes.
# To apply a change, run: systemctl restart rollcall-agent
