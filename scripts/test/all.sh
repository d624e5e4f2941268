#!/usr/bin/env bash
# Runs make test-all, which is everything that a change must pass in addition to make test. ARGS holds extra arguments for
# go test.
#
# The end-to-end tests spend much of their time waiting, and everything else is CPU-bound. So the other stages run
# alongside them as background jobs, at a lower priority, and use the CPU time that they leave.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
. scripts/test/stages.sh

# Fails if make test has already run exactly the tests that test_plain would run for a package. They can differ only if
# they depend on -short or on a full run, which property tests and the package prereq do.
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

# Runs a stage with a lower priority, and prints its output in one piece.
run_job() { # niceness name command...
	local log
	log=$(mktemp -p "$work")
	(
		renice -n "$1" -p $BASHPID >/dev/null || true # It fails if the priority is lower already.
		run_stage "${@:2}"
	) >"$log"
	cat "$log"
}

# Calls a function in the background. A test that calls harness.Alone waits for the lock that is held meanwhile.
start_in_background() { # function
	local lock
	exec {lock}>"$ROLLCALL_E2E_DIR/background-jobs"
	flock --shared $lock
	{
		"$1"
		flock --unlock $lock # A process that a job has left behind would otherwise keep the lock.
	} &
	background_jobs+=($!)
	exec {lock}>&-
}

# A job that has tests gets only a slightly lower priority, because a test that is starved of CPU time misses its deadlines.
race_jobs() {
	run_job 4 "unit tests with the race detector" test_with_race -p $((cpus + 1)) $race
}
other_jobs() {
	run_job 4 "simulations" test_simulations -p 1 $(select_simulations $race)
	run_job 4 "other unit tests" test_plain -p 2 $plain
	run_job 4 "benchmark tests" test_plain -tags grpcnotrace,long ./eds/internal/bench/fanout
	run_job 4 "make compat" make --no-print-directory compat
	run_job 4 "portability" scripts/test/portability.sh
}
lint_jobs() {
	run_job 19 "make lint" make --no-print-directory lint
}

prepare_fixtures
background_jobs=()
start_in_background race_jobs
start_in_background other_jobs
start_in_background lint_jobs
ROLLCALL_E2E_SKIP_SMOKE_TESTS=1 run_stage "end-to-end tests" test_topics -tags grpcnotrace,long,clients $(list_topics)
for job in "${background_jobs[@]}"; do wait "$job"; done
report_stages
