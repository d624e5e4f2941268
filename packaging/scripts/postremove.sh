#!/bin/sh
set -e
[ "$1" != purge ] || rm -f /etc/systemd/system/rollcall@.service.d/00-previous-user.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
[ "$1" != purge ] || rm -rf /var/lib/rollcall /var/lib/rollcall-envoy /etc/rollcall/machine
