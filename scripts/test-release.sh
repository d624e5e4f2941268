#!/usr/bin/env bash
# Runs the end-to-end tests that only a release needs, and the simulations in virtual time with the race detector. The
# end-to-end tests mostly wait, whereas the simulations are CPU-bound, so both run at once. The simulations run one
# package at a time, which uses one CPU, and at low priority, because many end-to-end tests measure time. ARGS holds extra
# arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
export ROLLCALL_TEST_ALL=1

# With the build tag release, the tests that call these functions use every earlier release.
upgrades=$(awk -F '[ (]' '
	/^func / { name = $2 }
	/(InBothOrders|MixedReleases|fromEachRelease)\(/ && name ~ /^Test/ { print name }' e2e/*/*_test.go | paste -sd '|')
tests="(TestRelease[A-Z].*|$upgrades)"

dirs=$(git ls-files '*_test.go' | xargs -n 1 dirname | sort -u | sed 's|^|./|')
nice -n 19 scripts/go-test.sh -p 1 -race -vet=off -trimpath -ldflags=-w -tags long -timeout 60m ${ARGS:-} $(scripts/virtual.sh $dirs) &
simulations=$! failed=0
ARGS="-tags=grpcnotrace,long,release -run ^$tests\$ -count=1 -v -timeout 90m ${ARGS:-}" \
	scripts/test.sh $(scripts/topics.sh "^func $tests\(") || failed=1
wait $simulations || failed=1
exit $failed
