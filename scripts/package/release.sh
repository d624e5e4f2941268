#!/usr/bin/env bash
# Builds the archives, packages, images, SBOM and checksums of a release into the given directory. The build is
# reproducible, because all timestamps are taken from the commit.
#
# scripts/package/envoy.py explains how to choose the binary of the package rollcall-envoy. ENVOY_FORMATS lists that
# package's formats. Set it to an empty string to skip the package, which is slow to compress.
set -euo pipefail
out=$(realpath -m "${1:-dist}")
cd "$(dirname "$0")/../.."
. scripts/package/env.sh
date=$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)

copy_manual
for os in linux darwin; do
	for arch in amd64 arm64; do
		build_binaries $os $arch
		tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -cf - \
			-C "$build/$os-$arch" rollcall rollcall-eds -C "$build" rollcall-manual |
			gzip -n >"$out/rollcall_${number}_${os}_$arch.tar.gz"
	done
done

echo "making packages and images" >&2
write_man_pages_and_completions
go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 bin -json -noserial -version "${VERSION:-$number}" "$host_binary" |
	sed "s/\"timestamp\": \"[^\"]*\"/\"timestamp\": \"$date\"/" >"$out/rollcall_$number.sbom.json"

build_nfpm
build_tool image ./image
packages() { # architecture
	for format in deb rpm; do package_rollcall "$1" $format <packaging/nfpm.yaml; done
	python3 scripts/package/compress-deb.py "$out/rollcall_${number}_$1.deb"
}
packages arm64 & # xz uses only one CPU, so both architectures are packaged at once.
arm64=$!
packages amd64
wait $arm64
package_envoy --sbom "$out/rollcall_$number.sbom.json" --formats ${ENVOY_FORMATS-deb rpm}
"$build/image" -build "$build" -out "$out" -version "$number"

cd "$out"
find . -type f ! -path './oci/*' ! -name SHA256SUMS -printf '%P\n' | sort | xargs sha256sum >SHA256SUMS
ls -l
