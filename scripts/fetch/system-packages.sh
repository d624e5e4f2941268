#!/usr/bin/env bash
# Checks for the system packages that make test-all needs. As root on Debian or Ubuntu it installs the missing ones, and
# elsewhere it lists them. The argument "peers" adds those of make bench BENCH=peers.
set -euo pipefail

need() { command -v "$1" >/dev/null 2>&1 || missing+=("$2"); }

missing=()
need gcc gcc
[ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
need chromium chromium
# The console's tests are faster with the headless shell, which Ubuntu does not package.
if grep -qsx ID=debian /etc/os-release; then need chromium-headless-shell chromium-headless-shell; fi
need certutil libnss3-tools
need ip iproute2
need pgrep procps
need nft nftables
need promtool prometheus
need prometheus-alertmanager prometheus-alertmanager
need dig bind9-dnsutils
need systemd-analyze systemd
need curl curl
need jq jq
need goaccess goaccess
need redis-server redis-server
need podman podman
need dbus-daemon dbus
need pebble pebble
need wg-quick wireguard-tools
need wireguard-go wireguard-go
need haproxy haproxy
need caddy caddy
need ansible-playbook ansible-core
need certbot certbot
need lego lego
need iptables iptables
need ufw ufw # The package leaves it off. A test enables it in a network namespace.
# Unlike mariadb-server, these packages start no database on this machine.
need mariadbd mariadb-server-core
need mariadb mariadb-client-core
need node nodejs
need npm npm
need jshell default-jdk-headless
need mvn maven
if [ "${1:-}" = peers ]; then
	need h2load nghttp2-client
fi
command -v micromamba >/dev/null || echo "no micromamba: install it for the tests that fetch programs from conda-forge, such as Traefik, Compose and Gitea" >&2
[ ${#missing[@]} -eq 0 ] && exit 0

if [ "$(uname -s)" != Linux ]; then
	echo "the tests want Linux (network namespaces, the Envoy binary)" >&2
	exit 1
fi
if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null 2>&1; then
	echo "the tests need these Debian packages or their like: ${missing[*]}" >&2
	echo "install them, or run as root on Debian or Ubuntu to have it done" >&2
	exit 1
fi
echo "installing ${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
