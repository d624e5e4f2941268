#!/usr/bin/env bash
# Runs every fuzz target for the given time, one after the other. With the second argument "unguided", it mutates the
# inputs without coverage guidance, and runs one target per CPU. A short run finds just as much that way, and the
# packages do not have to be compiled again with coverage instrumentation.
set -euo pipefail
cd "$(dirname "$0")/../.."

export time=${1:?give a time such as 5m} work corpus workers guided='-fuzz .'
parallel_targets=1 workers=$(nproc)
[ "${2:-}" != unguided ] || guided= parallel_targets=$workers workers=1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
corpus=$(go env GOCACHE)/fuzz/$(go list -m)

# Builds one test binary for all targets of a package, because go test would link it again for each target. The flags
# match those of make test, so that both share the build cache.
build() { # dir
	CGO_ENABLED=0 go test -c -vet=off -trimpath -tags grpcnotrace -ldflags=-w $guided -o "$work/$(basename "$1").test" "./$1"
}

output_file() { echo "$work/$1.$(basename "$2")"; } # target dir

run() { # target dir
	(cd "$2" && "$work/$(basename "$2").test" -test.run '^$' -test.fuzz "^$1\$" -test.fuzztime "$time" -test.fuzzminimizetime 10x \
		-test.parallel "$workers" -test.fuzzcachedir "$corpus/$2" </dev/null 2>&1) | tee "$(output_file "$@")" | sed -u "s/^/$1: /"
}

# Prints a failed target's output and the input that it saved. A CI run discards its checkout, so the log is the only
# place where that input survives.
report_failure() { # target dir
	local output input
	output=$(output_file "$@")
	echo "fuzz: $1 in $2 FAILED"
	grep -v '^fuzz: elapsed' "$output"
	input=$(sed -n 's/^ *Failing input written to //p' "$output")
	[ -z "$input" ] || cat "$2/$input"
}

try() { # target dir
	echo "fuzz: $1 in $2"
	run "$@" || {
		report_failure "$@" >"$work/failure.$$"
		return 1
	}
}
export -f build output_file run report_failure try

dirs=$(git grep -l '^func Fuzz' -- '*_test.go' | xargs -n 1 dirname | sort -u)
xargs -P "$parallel_targets" -n 1 bash -c 'build "$@"' build <<<"$dirs"
for dir in $dirs; do
	sed -n "s|^func \(Fuzz[A-Za-z0-9_]*\)(.*|\1 $dir|p" "$dir"/*_test.go
done | xargs -P "$parallel_targets" -L 1 bash -o pipefail -c 'try "$@"' try || {
	# The failures come last, because the output of the other targets would bury them.
	cat "$work"/failure.*
	exit 1
}
