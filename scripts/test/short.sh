#!/usr/bin/env bash
# Runs the tests of make test: the unit tests with -short, and the end-to-end smoke tests. ARGS holds extra arguments for
# go test.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
unset ROLLCALL_TEST_ALL

test_short() { scripts/as-built.sh scripts/test/go-test.sh -short "$@"; }

# Topics without smoke tests are left out, because they would be linked only to run nothing, unless -run selects tests.
smoke=$(list_topics 'harness\.Main\(m,')
[[ ${ARGS:-} != *run[\ =]* ]] || smoke=$(list_topics)
units=$(list_units)

# The smoke tests have a go command of their own, so that topics which wait for each other hold up no unit tests. Many
# unit tests wait for timers and sockets, so twice as many packages as there are CPUs keep the machine busy.
test_short -p 2 ${ARGS:-} $smoke &
smoke_job=$! failed=0
test_short -p "$((2 * cpus))" ${ARGS:-} $units || failed=1
wait $smoke_job || failed=1
exit $failed
