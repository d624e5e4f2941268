#!/usr/bin/env bash
# Runs the long end-to-end tests, and the tests in virtual time with the race detector. The first mostly wait and the
# others never do, so they run side by side: one package at a time, which takes one processor. ARGS are further
# arguments of go test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
export ROLLCALL_TEST_ALL=1

folders=$(git ls-files '*_test.go' | xargs -n 1 dirname | sort -u | sed 's|^|./|')
go test -p 1 -race -vet=off -trimpath -ldflags=-w -tags long -timeout 40m ${ARGS:-} $(scripts/virtual.sh $folders) &
raced=$! failed=0
ARGS="-tags=grpcnotrace,long -run ^TestLong -parallel 6 -timeout 60m ${ARGS:-}" scripts/test.sh ./e2e || failed=1
wait $raced || failed=1
ARGS="-tags=grpcnotrace,long ${ARGS:-}" scripts/test.sh ./eds/internal/bench/fanout || failed=1
exit $failed
