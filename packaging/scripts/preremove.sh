#!/bin/sh
# Services are stopped only on removal. For an upgrade, the argument is "upgrade" from dpkg and "1" from rpm.
set -e
case $1 in remove | 0) ;; *) exit 0 ;; esac
[ -d /run/systemd/system ] || exit 0
systemctl stop 'rollcall@*.service' || true # Applications stop first, because their drains need the EDS server.
systemctl disable --quiet --now rollcall-calls.service rollcall-calls-network.service || true
systemctl disable --quiet --now rollcall-envoy.service rollcall-agent.service rollcall-eds.service rollcall-renew.timer || true
systemctl disable --quiet rollcall@.service || true # This disables every instance.
