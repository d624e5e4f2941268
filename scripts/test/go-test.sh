#!/usr/bin/env bash
# Runs go test with the flags that all test scripts share. Within a stage of scripts/test/stages.sh, it also saves the
# tests' events, from which that script reports their number and times.
set -euo pipefail

# Much of the time goes into compiling and linking, which take a quarter less CPU time when they collect garbage less
# often. Unlike -exec, -toolexec leaves Go's cache of test results on.
flags=(-vet=off -trimpath -ldflags=-s -toolexec 'env GOGC=400 GOMEMLIMIT=1GiB')

[ -n "${TEST_EVENTS_DIR:-}" ] || exec go test "${flags[@]}" "$@"
exec "$TEST_TOOLS_DIR/gotestsum" --format standard-quiet --hide-summary skipped \
	--jsonfile "$(mktemp -p "$TEST_EVENTS_DIR")" -- "${flags[@]}" "$@"
