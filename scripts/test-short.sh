#!/usr/bin/env bash
# Runs the tests of make test: the unit tests with -short, and the end-to-end smoke tests. ARGS holds extra arguments for
# go test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test-env.sh
unset ROLLCALL_TEST_ALL

# Most of the time goes into compiling and linking, which take a quarter less CPU time when they collect garbage less
# often.
test_short() {
	scripts/as-built.sh scripts/go-test.sh -short -vet=off -ldflags=-s -toolexec 'env GOGC=400 GOMEMLIMIT=1GiB' "$@"
}

# Topics without smoke tests are left out, because they would be linked only to run nothing, unless -run selects tests.
smoke=$(scripts/topics.sh 'harness\.Main\(m,')
[[ ${ARGS:-} != *run[\ =]* ]] || smoke=$(scripts/topics.sh)
units=$(go list ./... | sed "s|^$(go list -m)|.|" | grep -vxF "$(scripts/topics.sh)")

# The smoke tests have a go command of their own, so that topics which wait for each other hold up no unit tests. Many
# unit tests wait for timers and sockets, so twice as many packages as there are CPUs keep the machine busy.
test_short -p 2 ${ARGS:-} $smoke &
smoke_job=$! failed=0
test_short -p "$((2 * $(getconf _NPROCESSORS_ONLN)))" ${ARGS:-} $units || failed=1
wait $smoke_job || failed=1
exit $failed
