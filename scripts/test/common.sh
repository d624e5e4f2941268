# shellcheck shell=bash
# The environment and the functions that the test scripts share. Source this file in the root of the checkout. A package
# is written as ./DIRECTORY, and ARGS holds extra arguments for go test.

# Property tests draw the same cases in every run. Set RAPID_SEED=0 for new ones.
export RAPID_SEED=${RAPID_SEED:-1}

# By default, every process built with the race detector sleeps for a second before it exits.
export GORACE=${GORACE:-atexit_sleep_ms=0}

cpus=$(getconf _NPROCESSORS_ONLN)

# Prints the topics of the end-to-end tests, which are the packages that call harness.Main. With a regular expression, it
# prints only the topics whose tests match it, which saves linking the others.
list_topics() {
	local main topic
	for main in $(grep -lF 'harness.Main(' e2e/*/*_test.go); do
		topic=./$(dirname "$main")
		if grep -qE "${1:-.}" "$topic"/*_test.go; then echo "$topic"; fi
	done
}

# Prints the given packages, by default all, without the topics. Those with the most test code come first, because they
# take longest.
list_units() {
	local package
	for package in $(go list "${@:-./...}" | sed "s|^$(go list -m)|.|" | grep -vxF "$(list_topics)"); do
		echo "$(cat "$package"/*_test.go 2>/dev/null | wc -c) $package"
	done | sort -rn | cut -d ' ' -f 2
}

# Succeeds if a package has tests and shares state between goroutines. One-time initialisation with sync.Once and its
# variants does not count.
needs_race_detector() { # package
	# These packages start goroutines or are called from many, although they do not import sync.
	case $1 in ./eds/internal/keyring | ./eds/internal/reach | ./eds/internal/shutdown) return 0 ;; esac
	compgen -G "$1/*_test.go" >/dev/null &&
		grep -qE --exclude='*_test.go' '^(import |\s)"sync(/atomic)?"$' "$1"/*.go &&
		grep -qE --exclude='*_test.go' '\bsync\.[A-NP-Z]|"sync/atomic"' "$1"/*.go
}

# Prints the arguments for go test that select the tests in files whose build tag starts with "!race". These are the
# browser tests, the tests with a limit in real time, and the simulations in virtual time, which the race detector makes ten
# times slower. It prints nothing if the packages have no such tests.
select_simulations() { # packages
	local package files
	files=$(for package; do grep -sl '^//go:build !race' "$package"/*_test.go || true; done)
	[ -n "$files" ] || return 0
	echo "-run ^($(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' $files | paste -sd '|'))\$"
	xargs -n 1 dirname <<<"$files" | sort -u
}

# Succeeds, and records that, if make check must test a package without the race detector.
skips_race_detector() { # package
	[ -n "${ROLLCALL_TEST_SKIP_LOG:-}" ] || return 1
	if [ "$(go env CGO_ENABLED)" = 1 ] && command -v "$(go env CC | cut -d ' ' -f 1)" >/dev/null; then return 1; fi
	printf 'the race detector needs a C compiler: install gcc\t%s\n' "$1" >>"$ROLLCALL_TEST_SKIP_LOG"
}

# Prints each reason in ROLLCALL_TEST_SKIP_LOG, with the first few tests or packages that it applies to.
report_skips() {
	[ -s "$ROLLCALL_TEST_SKIP_LOG" ] || return 0
	echo "check: skipped the following, which CI will run:"
	sort -u "$ROLLCALL_TEST_SKIP_LOG" | awk -F '\t' -v listed=3 '
		function finish() { if (count > listed) print "    and " count - listed " more" }
		$1 != reason { finish(); reason = $1; count = 0; print "  " reason }
		++count <= listed { print "    " $2 }
		END { finish() }'
}

# The following functions take the arguments of go test. A missing prerequisite is a failure for all of them, unless
# make check has set ROLLCALL_TEST_SKIP_LOG.

test_with_race() {
	ROLLCALL_TEST_ALL=1 scripts/test/go-test.sh -race -parallel 16 -timeout 40m ${ARGS:-} "$@"
}

# These are the flags of make build, so that both share the build cache.
test_plain() {
	ROLLCALL_TEST_ALL=1 CGO_ENABLED=0 scripts/test/go-test.sh -tags grpcnotrace -timeout 40m ${ARGS:-} "$@"
}

# The simulations are CPU-bound, and need 20% less CPU time if they collect garbage less often.
test_simulations() { GOGC=400 test_plain "$@"; }

# All topics start at once, and the harness limits how many tests run, so that no topic's last test leaves the machine
# idle. Their results are never cached, because they depend on binaries and programs that Go knows nothing about.
#
# A topic's time includes its wait for all other topics, so the timeout is far above the length of any run. The harness
# has its own limit for a test that hangs.
test_topics() {
	ARGS="-p $(list_topics | wc -l) -count=1 -timeout 4h ${ARGS:-}" test_plain "$@"
}
