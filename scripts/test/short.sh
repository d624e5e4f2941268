#!/usr/bin/env bash
# Runs the tests of make test: the unit tests with -short, and the end-to-end smoke tests. The last line is the verdict.
# ARGS holds extra arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
unset ROLLCALL_TEST_ALL

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/as-built.sh go build -o "$work/" ./internal/testutil/slowtests

# With these flags, go test also prints the output of packages that pass.
verbose=false verbose_flags=' --?(test\.)?(v|list|bench)[ =]'
[[ ! " ${ARGS:-} " =~ $verbose_flags ]] || verbose=true

# Within a stage of stages.sh, the events are saved where the stage counts them. go-test.sh must not save them again.
events=$(mktemp -d -p "${TEST_EVENTS_DIR:-$work}")
unset TEST_EVENTS_DIR

test_short() {
	scripts/as-built.sh scripts/test/go-test.sh -json -short "$@" |
		tee "$(mktemp -p "$events")" | "$work/slowtests" -output -v=$verbose
}

# Topics without smoke tests are left out, because they would be linked only to run nothing, unless -run selects tests.
smoke=$(list_topics 'harness\.Main\(m,')
[[ ${ARGS:-} != *run[\ =]* ]] || smoke=$(list_topics)
units=$(list_units ./...)

# The smoke tests have a go command of their own, so that topics which wait for each other hold up no unit tests. Many
# unit tests wait for timers and sockets, so twice as many packages as there are CPUs keep the machine busy.
# shellcheck disable=SC2086 # The variables are lists of words.
test_short -p 2 ${ARGS:-} $smoke &
smoke_job=$! verdict=PASS
# shellcheck disable=SC2086
test_short -p "$((2 * cpus))" ${ARGS:-} $units || verdict=FAIL
wait $smoke_job || verdict=FAIL

counts=$(cat "$events"/* | "$work/slowtests" | tail -n 1) || verdict=FAIL
echo "$verdict: ${counts:-0 passed, 0 failed, 0 skipped}"
[ $verdict = PASS ]
