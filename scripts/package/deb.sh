#!/usr/bin/env bash
# Builds the Debian packages rollcall and rollcall-envoy for this machine's architecture into the given directory. They
# have the same names and files as those of scripts/package/release.sh, but are compressed with gzip, which is much faster than xz.
set -euo pipefail

fail() { echo "make deb: $1" >&2; exit 1; }

for program in go python3; do
	command -v $program >/dev/null || fail "$program is missing: install it, or add it to PATH"
done
platform=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
case $platform in
linux/amd64 | linux/arm64) ;;
*) fail "there is no Envoy for $platform: build the packages on Linux, on amd64 or arm64" ;;
esac

out=$(realpath -m "${1:-dist}")
cd "$(dirname "$0")/../.."
. scripts/package/env.sh
compression=gzip:4

# Envoy comes first, so that a failed download is reported before the long compilation.
echo "packaging Envoy" >&2
build_nfpm
package_envoy --arch "$host_arch" --compression $compression
build_binaries linux "$host_arch"
echo "packaging rollcall" >&2
copy_manual
write_man_pages_and_completions
sed "s/compression: none/compression: $compression/" packaging/nfpm.yaml | package_rollcall "$host_arch" deb
ls "$out"/*.deb
