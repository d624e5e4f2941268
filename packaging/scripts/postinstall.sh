#!/bin/sh
# Starts and restarts nothing: a restart of all endpoints at once is an outage.
set -e
for user in rollcall rollcall-envoy; do
	getent passwd $user >/dev/null || useradd --system --user-group --no-create-home --home-dir /var/lib/$user --shell /usr/sbin/nologin $user
done
# What rollcall join writes, also before this package came: programs of the group follow the keys there.
install -d -m 2770 -g rollcall /etc/rollcall/machine /etc/rollcall/machine/private
find /etc/rollcall/machine -type f ! -name '*authority*' -exec chgrp rollcall {} + -exec chmod g+r {} +
# Only the EDS server may read the CA's key. If the group can still read it, the server corrects that when it starts.
find /etc/rollcall/machine -type f -name authority -user root -perm 600 -exec chown rollcall {} +
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
old=$(systemctl list-units --plain --no-legend --state=running rollcall-eds.service rollcall-agent.service 'rollcall@*.service' | cut -d' ' -f1)
[ -z "$old" ] || cat <<END
These still run the old version:
$old
To restart them one after the other: rollcall rolling-restart rollcall-eds rollcall-agent 'rollcall@*'
END
