# shellcheck shell=bash
# Functions that run a script's work in stages, and report the duration, the CPU time and the tests of each. A failed
# stage does not stop the others, so that one run finds every failure. Source this file in the root of the checkout, and
# end the script with report_stages. It creates the temporary directory $work.

. scripts/fetch/cache.sh
unset ROLLCALL_TEST_SKIP_LOG # Only make check may skip a test whose prerequisite is missing.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Runs a command up to three times. It is for downloads, and never for tests.
retry() {
	local pause
	for pause in 10 60; do
		if "$@"; then return 0; fi
		echo "trying again in $pause s: $*" >&2
		sleep $pause
	done
	"$@"
}

# The tools stay out of PATH, because a changed PATH invalidates the cached result of every test that looks up a program.
export TEST_TOOLS_DIR=$cache/test-tools
GOBIN=$TEST_TOOLS_DIR retry scripts/as-built.sh go install gotest.tools/gotestsum@v1.13.0
GOBIN=$TEST_TOOLS_DIR scripts/as-built.sh go install ./internal/testutil/slowtests

# Prints the seconds for which the machine's CPUs have been busy. Unlike a stage's CPU time, that includes the processes
# that nothing waits for, such as those of a killed container.
machine_cpu_seconds() { awk -v hz="$(getconf CLK_TCK)" '$1 == "cpu" { print int(($2 + $3 + $4 + $7 + $8) / hz) }' /proc/stat; }
cpu_at_start=$(machine_cpu_seconds)

format_row() { printf '%3d min %02d s %6d s of CPU  %s\n' $(($1 / 60)) $(($1 % 60)) "$2" "$3"; } # seconds cpu text

summarize_tests() { find "$1" -type f -exec cat {} + | "$TEST_TOOLS_DIR/slowtests"; } # directory

# The events of a stage within another stage belong to both.
events_root=$(mktemp -d -p "${TEST_EVENTS_DIR:-$work}")

run_stage() { # name command...
	local name=$1 events timing elapsed user system tests TIMEFORMAT='%0R %0U %0S'
	shift
	events=$(mktemp -d -p "$events_root") timing=$(mktemp -p "$work")
	echo "== $name"
	if ! { time (TEST_EVENTS_DIR=$events "$@" 2>&1); } 2>"$timing"; then
		name+=" FAILED"
		touch "$work/failed"
	fi
	read -r elapsed user system <"$timing"
	tests=$(summarize_tests "$events")
	[ -z "$tests" ] || echo "$tests"
	format_row "$elapsed" $((user + system)) "$name${tests:+ (${tests##*$'\n'})}" | tee -a "$work/rows"
}

download_and_build_fixtures() {
	retry scripts/fetch/system-packages.sh || return
	retry go mod download && retry scripts/as-built.sh go run ./e2e/harness/fixtures/prepare
}

# Runs the stage that builds and downloads what the end-to-end tests need. If that fails, the script ends, because the
# tests would only fail in the same way.
prepare_fixtures() {
	export ROLLCALL_E2E_DIR=$work/e2e
	mkdir "$ROLLCALL_E2E_DIR"
	run_stage "fixtures" download_and_build_fixtures
	[ ! -e "$work/failed" ] || exit 1
}

# Prints a row for each stage and the total, and fails if a stage has failed.
report_stages() {
	local tests
	tests=$(summarize_tests "$events_root" | tail -n 1)
	echo "== all stages"
	cat "$work/rows"
	format_row $SECONDS $(($(machine_cpu_seconds) - cpu_at_start)) "in total, on the whole machine ($tests)"
	[ ! -e "$work/failed" ]
}
