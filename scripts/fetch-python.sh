#!/bin/sh
# Prints a directory with the packages of a requirements file, such as scripts/python-linters.txt. If they are not in
# the cache yet, the script installs them with python3 and pip. Concurrent runs are safe.
set -eu
requirements=$1

cache=${ROLLCALL_CACHE:-${XDG_CACHE_HOME:-${HOME:?neither ROLLCALL_CACHE, XDG_CACHE_HOME nor HOME is set}/.cache}/rollcall}
# Some packages are compiled for one version of Python, so each version has its own directory.
python=$(python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')
dir=$cache/python-$(cksum <"$requirements" | cut -d ' ' -f 1)-$python
echo "$dir"
[ -d "$dir" ] && exit 0

mkdir -p "$cache"
tmp=$(mktemp -d "$cache/.fetch-XXXXXX")
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM

echo "fetching the packages of $requirements into $dir" >&2
python3 -m pip install --quiet --disable-pip-version-check --root-user-action=ignore --retries 9 --no-deps \
	--only-binary=:all: --target "$tmp/packages" --requirement "$requirements" >&2 # pip verifies any hashes in the file.
[ -d "$dir" ] || mv "$tmp/packages" "$dir"
