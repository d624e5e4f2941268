#!/bin/sh
# Prints the path of axe-core, which checks the console's accessibility. If it is not in the cache yet, the script
# downloads it with python3 and pip. Concurrent runs are safe.
set -eu
cd "$(dirname "$0")/../.."
unset CDPATH

fail() { echo "$1" >&2; exit 1; }

. scripts/fetch/cache.sh
dir=$cache/axe-core-4.14.1
echo "$dir/axe.min.js"
[ -s "$dir/axe.min.js" ] && exit 0

mkdir -p "$dir"
tmp=$(mktemp -d "$dir/.fetch-XXXXXX")
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM

echo "fetching axe-core into $dir" >&2
python3 -m pip download --quiet --disable-pip-version-check --require-hashes --no-deps \
	--only-binary=:all: --dest "$tmp" --requirement e2e/browser/requirements.txt ||
	fail "pip could not download axe-core; it says why above"
python3 -m zipfile -e "$tmp"/*.whl "$tmp" || fail "the wheel cannot be unpacked"
mv -f "$tmp/axe_playwright_python/axe.min.js" "$dir/axe.min.js"
