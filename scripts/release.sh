#!/usr/bin/env bash
# Builds the archives, packages, images, SBOM and checksums of a release into the given directory. The build is
# reproducible, because all timestamps are taken from the commit.
#
# scripts/package-envoy.py explains how to choose the binary of the package rollcall-envoy. ENVOY_FORMATS lists that
# package's formats. Set it to an empty string to skip the package, which is slow to compress.
set -euo pipefail
out=$(realpath -m "${1:-dist}")
cd "$(dirname "$0")/.."

# In a tree without .git, the time comes from a file, to which git archive gives the time of the commit.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y go.mod)}
commit=$(git describe --always --exclude '*' --abbrev=8 --dirty=.dirty 2>/dev/null || true)
date=$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
number=$(scripts/number.sh "$SOURCE_DATE_EPOCH" "$commit")

rm -rf "$out"
mkdir -p "$out"
build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT

for os in linux darwin; do
	for arch in amd64 arm64; do
		echo "building for $os, $arch" >&2
		GOOS=$os GOARCH=$arch make -s build BIN="$build/$os-$arch"
		tar -C "$build/$os-$arch" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -cf - rollcall rollcall-eds |
			gzip -n >"$out/rollcall_${number}_${os}_$arch.tar.gz"
	done
done

echo "making packages and images" >&2
host=$build/linux-$(go env GOHOSTARCH)/rollcall-eds
mkdir "$build/man" "$build/completion"
go test -count=1 ./cmd/rollcall-eds -run '^TestEveryCommandHasAManualPage$' -man "$build/man" >/dev/null
gzip -n -9 "$build"/man/*.1
for shell in bash zsh fish; do "$host" completion $shell >"$build/completion/$shell"; done
go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 bin -json -noserial -version "${VERSION:-$number}" "$host" |
	sed "s/\"timestamp\": \"[^\"]*\"/\"timestamp\": \"$date\"/" >"$out/rollcall_$number.sbom.json"

tool() { go -C tools build -o "$build/$1" "$2"; }
tool nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm
tool image ./image
packages() { # architecture
	for format in deb rpm; do
		ARCH=$1 VERSION=$number BUILD=$build "$build/nfpm" package -f packaging/nfpm.yaml -p $format \
			-t "$out/rollcall_${number}_$1.$format" >/dev/null
	done
	python3 scripts/compress-deb.py "$out/rollcall_${number}_$1.deb"
}
packages arm64 & # xz uses only one CPU, so both architectures are packaged at once.
arm64=$!
packages amd64
wait $arm64
python3 scripts/package-envoy.py --nfpm "$build/nfpm" --out "$out" --version "$number" \
	--sbom "$out/rollcall_$number.sbom.json" --formats ${ENVOY_FORMATS-deb rpm}
"$build/image" -build "$build" -out "$out" -version "$number"

cd "$out"
find . -type f ! -path './oci/*' ! -name SHA256SUMS -printf '%P\n' | sort | xargs sha256sum >SHA256SUMS
ls -l
