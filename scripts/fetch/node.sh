#!/bin/sh
# Prints the node_modules of a directory that has a package-lock.json, such as tools/lint. If the packages are not in the
# cache yet, the script installs them with npm.
set -eu
. "$(dirname "$0")/cache.sh"
project=$1

install_packages() { # directory
	command -v npm >/dev/null || { echo "$project needs Node.js 26 or later, with npm"; exit 1; }
	cp "$project/package.json" "$project/package-lock.json" "$1"
	npm ci --prefix "$1" --ignore-scripts --no-audit --no-fund --prefer-offline --fetch-retries 5 --loglevel=error
}

dir=$cache/node-$(checksum "$project/package-lock.json")
fill_once "$dir" install_packages
echo "$dir/node_modules"
