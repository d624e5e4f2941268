#!/usr/bin/env bash
# Runs go test. Under scripts/stages.sh, it also saves the tests' events, from which that script reports their times.
set -euo pipefail

[ -n "${TEST_EVENTS_DIR:-}" ] || exec go test "$@"
exec gotestsum --format standard-quiet --hide-summary skipped --jsonfile "$(mktemp -p "$TEST_EVENTS_DIR")" -- "$@"
