#!/usr/bin/env bash
# Runs make test-release, which is the tests that are too slow for every change. ARGS holds extra arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
. scripts/test/stages.sh

# With the build tag release, the tests that call these functions run with every release and in every combination.
combinations=$(awk -F '[ (]' '
	/^func / { name = $2 }
	/(Combinations|ForEachEnvoy|InBothOrders|MixedReleases|fromEachRelease)\(/ && name ~ /^Test/ { print name }' e2e/*/*_test.go | paste -sd '|')
tests="(TestRelease[A-Z].*|$combinations)"

# The end-to-end tests mostly wait, whereas the simulations are CPU-bound, so both run at once. The simulations run one
# package at a time, which uses one CPU, and at low priority, because many end-to-end tests measure time.
simulate_with_race() {
	renice -n 19 -p $BASHPID >/dev/null
	test_with_race -p 1 -parallel "$cpus" -tags long -timeout 60m $(select_simulations $(list_units))
}

prepare_fixtures
run_stage "simulations with the race detector" simulate_with_race >"$work/simulations" &
simulations=$!
run_stage "end-to-end tests" test_topics -tags grpcnotrace,long,clients,release -run "^$tests\$" $(list_topics "^func $tests\(")
wait $simulations
cat "$work/simulations"
run_stage "fuzzing" scripts/test/fuzz.sh 2s unguided
# The fixtures include the binaries, which the last stage must build with its own Go.
unset ROLLCALL_E2E_DIR
run_stage "make test with the newest Go" scripts/with-go.sh newest make test BIN="$ROLLCALL_E2E_BIN/newest-go"
report_stages
