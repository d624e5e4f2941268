# shellcheck shell=bash disable=SC2154 # The script that sources this file sets $out.
# The variables and steps that scripts/package/release.sh and scripts/package/deb.sh share. They source this file in the root of the
# checkout, after they have set out to the directory for the results. That directory is emptied.

# In a tree without .git, the time comes from a file, to which git archive gives the time of the commit.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y go.mod)}
commit=$(git describe --always --exclude '*' --abbrev=8 --dirty=.dirty 2>/dev/null || true)
number=$(scripts/package/number.sh "$SOURCE_DATE_EPOCH" "$commit")

rm -rf "$out"
mkdir -p "$out"
build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT
host_arch=$(go env GOHOSTARCH)
host_binary=$build/linux-$host_arch/rollcall-eds

build_binaries() { # os architecture
	echo "building for $1, $2" >&2
	GOOS=$1 GOARCH=$2 make -s build BIN="$build/$1-$2" >/dev/null
}

build_tool() { # name package
	scripts/as-built.sh go -C tools build -ldflags=-s -o "$build/$1" "$2"
}

build_nfpm() { build_tool nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm; }

copy_manual() {
	scripts/package/copy-manual.sh "$build/rollcall-manual"
	find "$build/rollcall-manual" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
}

# This step needs the binaries for this machine.
write_man_pages_and_completions() {
	mkdir "$build/man" "$build/completion"
	scripts/as-built.sh go test -count=1 -vet=off -ldflags=-s ./cmd/rollcall-eds \
		-run '^TestEveryCommandHasAManualPage$' -man "$build/man" >/dev/null
	gzip -n -9 "$build"/man/*.1
	for shell in bash zsh fish; do "$host_binary" completion $shell >"$build/completion/$shell"; done
}

# This step reads nfpm's configuration from standard input.
package_rollcall() { # architecture format
	ARCH=$1 VERSION=$number BUILD=$build "$build/nfpm" package -f - -p "$2" -t "$out/rollcall_${number}_$1.$2" >/dev/null
}

package_envoy() { # further arguments for envoy.py
	python3 scripts/package/envoy.py --nfpm "$build/nfpm" --out "$out" --version "$number" "$@"
}
