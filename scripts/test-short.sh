#!/usr/bin/env bash
# Runs the tests of make test: the unit tests with -short, and the end-to-end smoke tests. ARGS holds extra arguments for
# go test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
unset ROLLCALL_TEST_ALL

# The topics with smoke tests go first, because they mostly wait. The other topics would be linked only to run nothing.
smoke=$(scripts/topics.sh 'harness\.Main\(m,')
others=$(go list ./... | sed "s|^$(go list -m)|.|" | grep -vxF "$(scripts/topics.sh)")

# Many tests wait for timers and sockets, so twice as many packages as there are CPUs keep the machine busy. Most of the
# time goes into compiling and linking, which take a quarter less CPU time when they collect garbage less often.
exec scripts/as-built.sh go test -short -p "$((2 * $(getconf _NPROCESSORS_ONLN)))" -vet=off -ldflags=-s \
	-toolexec 'env GOGC=400 GOMEMLIMIT=1GiB' ${ARGS:-} $smoke $others
