#!/bin/sh
# Restarts an application without a failed request: deregisters it, runs a command, and registers it again.
# Use it for applications that cannot register themselves, such as PHP behind a web server.
#
#   ADDRESS=10.0.0.7:9000 HEALTH=/healthz sh deploy.sh systemctl restart php-fpm
#
# Nothing renews the registration. rollcall keeps the endpoint for as long as its health check passes.
set -u

# shellcheck source=examples/programs/rollcall.sh
. "$(dirname "$0")/rollcall.sh"

rollcall_configure "${SERVICE:-shop}" "${ADDRESS:-127.0.0.1:9000}" "${HEALTH:-/}"

# This fails on the first deployment, because nothing is registered yet.
rollcall_deregister || echo "deploy: continuing without a confirmed drain" >&2

if ! "$@"; then
	echo "deploy: the command failed, so the endpoint stays out of service" >&2
	exit 1
fi

for _ in $(seq 60); do
	if rollcall_register; then
		exit 0
	fi
	sleep 1
done
echo "deploy: the endpoint is not in service after 60 attempts" >&2
exit 1
