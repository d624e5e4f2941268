#!/usr/bin/env bash
# Runs all tests of the given packages, by default of every package except e2e. A missing tool is a failure. ARGS holds
# extra arguments for go test.
#
# Packages that use sync run with the race detector. It makes simulations in virtual time ten times slower, so those are
# in files with the build tag "!race || long" and run without it, as do browser tests ("!race"). Everything that runs
# without the race detector uses the flags of make build, so that both share the build cache.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
export ROLLCALL_TEST_ALL=1

# As many packages at once as keep the machine busy although their tests wait, and the largest first: they take longest.
plain() { CGO_ENABLED=0 go test -p 3 -vet=off -trimpath -tags grpcnotrace -ldflags=-w -timeout 20m ${ARGS:-} "$@"; }
raced() { go test -p 5 -race -vet=off -trimpath -ldflags=-w -parallel 16 -timeout 10m ${ARGS:-} "$@"; }

# Whether the package in a folder has tests, and goroutines meet in it. A value that is made once is no such place.
meet() { # folder imports
	[[ " $2 " =~ \ sync[/\ ] ]] && compgen -G "$1/*_test.go" >/dev/null &&
		grep -qE --exclude='*_test.go' '\bsync\.[A-NP-Z]|"sync/atomic"' "$1"/*.go
}

module=$(go list -m)
[ $# -gt 0 ] || set -- $(go list ./... | grep -v '/e2e$')
packages=$(go list -f '.{{slice .ImportPath '${#module}'}} {{join .Imports " "}} ' "$@" | while read -r folder imports; do
	echo "$(cat "$folder"/*_test.go 2>/dev/null | wc -c) $folder $imports "
done | sort -rn | cut -d ' ' -f 2-)
with= without=
while read -r folder imports; do
	if meet "$folder" "$imports"; then with+=" $folder"; else without+=" $folder"; fi
done <<<"$packages"
virtual=$(scripts/virtual.sh $with)

# Side by side, since many tests wait. Those in virtual time never do, and spend a fifth less with more garbage.
[ -z "$virtual" ] || plain -exec 'env GOGC=400' $virtual &
[ -z "$without" ] || plain $without &
[ -z "$with" ] || raced $with &
failed=0
for job in $(jobs -p); do wait "$job" || failed=1; done
exit $failed
