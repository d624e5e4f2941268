#!/usr/bin/env bash
# Runs make test-all, which is everything that a change must pass in addition to make test. ARGS holds extra arguments for
# go test.
#
# Stages with the same kind of load run at once. The unit tests and make compat do not run alongside the end-to-end tests,
# even at a low priority: those can keep two CPUs busy, and a starved test with real sockets misses its deadlines.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
. scripts/test/stages.sh

# Succeeds if test_plain would run more of a package's tests than make test has. That is so only if they depend on -short
# or on a full run, as property tests and the package prereq do.
differs_from_short_run() { # package
	grep -qsE 'testing\.Short\(|/testutil/prereq"|"pgregory\.net/rapid"' "$1"/*.go
}

race= plain=
for package in $(list_units); do
	if needs_race_detector "$package"; then
		race+=" $package"
	elif differs_from_short_run "$package"; then
		plain+=" $package"
	fi
done

# Runs a stage that others run alongside, and prints its output in one piece.
run_buffered_stage() { # name command...
	local log
	log=$(mktemp -p "$work")
	run_stage "$@" >"$log"
	cat "$log"
}

started=()
start_stage() { # name command...
	run_buffered_stage "$@" &
	started+=($!)
}
await_started_stages() {
	local job
	for job in "${started[@]}"; do wait "$job"; done
	started=()
}

# The linters have no deadlines, so they use whatever CPU time the other stages leave. A test that calls harness.Alone
# waits for the lock that is held meanwhile.
lint_when_idle() { flock --shared --close "$ROLLCALL_E2E_DIR/background-jobs" nice -n 19 make --no-print-directory lint; }

prepare_fixtures
run_buffered_stage "make lint" lint_when_idle &
linting=$!

start_stage "unit tests with the race detector" test_with_race -p 5 $race
start_stage "simulations" test_simulations -p 3 $(select_simulations $race)
start_stage "other unit tests" test_plain -p 3 $plain
await_started_stages

run_stage "make compat" make --no-print-directory compat
ROLLCALL_E2E_SKIP_SMOKE_TESTS=1 run_stage "end-to-end tests" test_topics $(list_topics)
wait $linting
report_stages
