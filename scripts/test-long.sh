#!/usr/bin/env bash
# Runs the long end-to-end tests, and the simulations in virtual time with the race detector. The end-to-end tests
# mostly wait, whereas the simulations are CPU-bound, so both run at once. The simulations run one package at a time,
# which uses one CPU, and at low priority, because many end-to-end tests measure time. ARGS holds extra arguments for
# go test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
export ROLLCALL_TEST_ALL=1

dirs=$(git ls-files '*_test.go' | xargs -n 1 dirname | sort -u | sed 's|^|./|')
nice -n 19 go test -p 1 -race -vet=off -trimpath -ldflags=-w -tags long -timeout 40m ${ARGS:-} $(scripts/virtual.sh $dirs) &
simulations=$! failed=0
ARGS="-tags=grpcnotrace,long -run ^TestLong -parallel 6 -timeout 60m ${ARGS:-}" \
	scripts/test.sh $(scripts/topics.sh '^func TestLong') || failed=1
wait $simulations || failed=1
ARGS="-tags=grpcnotrace,long ${ARGS:-}" scripts/test.sh ./eds/internal/bench/fanout || failed=1
exit $failed
