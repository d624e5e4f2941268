#!/usr/bin/env bash
# Runs all tests of the given packages, by default of every package except the topics of the end-to-end tests. A missing
# tool is a failure. ARGS holds extra arguments for go test.
#
# Packages that use sync run with the race detector. It makes simulations in virtual time ten times slower, so those are
# in files with the build tag "!race || long" and run without it, as do browser tests ("!race"). Everything that runs
# without the race detector uses the flags of make build, so that both share the build cache.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
export ROLLCALL_TEST_ALL=1

# Many tests wait for timers and sockets, so it takes several packages at once to keep the machine busy.
test_plain() { CGO_ENABLED=0 scripts/go-test.sh -p 3 -vet=off -trimpath -tags grpcnotrace -ldflags=-w -timeout 30m ${ARGS:-} "$@"; }
test_with_race() { scripts/go-test.sh -p 5 -race -vet=off -trimpath -ldflags=-w -parallel 16 -timeout 10m ${ARGS:-} "$@"; }

# Succeeds if a package has tests and shares state between goroutines. One-time initialisation with sync.Once and its
# variants does not count.
needs_race_detector() { # dir imports
	[[ " $2 " =~ \ sync[/\ ] ]] && compgen -G "$1/*_test.go" >/dev/null &&
		grep -qE --exclude='*_test.go' '\bsync\.[A-NP-Z]|"sync/atomic"' "$1"/*.go
}

module=$(go list -m)
topics=$(scripts/topics.sh)
[ $# -gt 0 ] || set -- $(go list ./... | sed "s|^$module|.|" | grep -vxF "$topics")
# The packages with the most test code go first, because they take longest.
packages=$(go list -f '.{{slice .ImportPath '${#module}'}} {{join .Imports " "}} ' "$@" | while read -r dir imports; do
	echo "$(cat "$dir"/*_test.go 2>/dev/null | wc -c) $dir $imports "
done | sort -rn | cut -d ' ' -f 2-)
race_dirs= plain_dirs= topic_dirs=
while read -r dir imports; do
	if grep -qxF "$dir" <<<"$topics"; then
		topic_dirs+=" $dir"
	elif needs_race_detector "$dir" "$imports"; then
		race_dirs+=" $dir"
	else
		plain_dirs+=" $dir"
	fi
done <<<"$packages"
simulations=$(scripts/virtual.sh $race_dirs)

# The three groups run at once, because many tests wait. The simulations are CPU-bound, and need 20% less CPU time if
# they collect garbage less often.
[ -z "$simulations" ] || test_plain -exec 'env GOGC=400' $simulations &
[ -z "$plain_dirs" ] || test_plain $plain_dirs &
[ -z "$race_dirs" ] || test_with_race $race_dirs &
failed=0
for job in $(jobs -p); do wait "$job" || failed=1; done

# The topics run last, because many of their tests measure time. They all start at once, and the harness limits how many
# tests run, so that no topic's last test leaves the machine idle.
[ -z "$topic_dirs" ] || test_plain -p "$(wc -w <<<"$topics")" $topic_dirs || failed=1
exit $failed
