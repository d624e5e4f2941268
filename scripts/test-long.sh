#!/usr/bin/env bash
# Runs the long end-to-end tests, and the test of the fan-out benchmark. ARGS holds extra arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/.."

failed=0
ARGS="-tags=grpcnotrace,long -run ^TestLong -parallel 6 -timeout 60m ${ARGS:-}" \
	scripts/test.sh $(scripts/topics.sh '^func TestLong') || failed=1
ARGS="-tags=grpcnotrace,long ${ARGS:-}" scripts/test.sh ./eds/internal/bench/fanout || failed=1
exit $failed
