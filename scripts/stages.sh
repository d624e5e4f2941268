#!/usr/bin/env bash
# Runs each argument as a command, and prints its time and its slowest tests. A failed stage does not stop the later
# ones, so that one run finds every failure.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
GOBIN=$work/bin scripts/as-built.sh go install gotest.tools/gotestsum@v1.13.0
GOBIN=$work/bin scripts/as-built.sh go install ./internal/testutil/slowtests
PATH=$PATH:$work/bin

print_time() { printf '%3d min %02d s  %s\n' $(($1 / 60)) $(($1 % 60)) "$2"; }

failed=0
for stage; do
	echo "== $stage"
	events=$(mktemp -d -p "$work")
	started=$SECONDS
	if ! TEST_EVENTS_DIR=$events bash -c "$stage"; then
		stage+=" FAILED"
		failed=1
	fi
	find "$events" -type f -exec cat {} + | slowtests
	print_time $((SECONDS - started)) "$stage" | tee -a "$work/times"
done

echo "== all stages"
cat "$work/times"
print_time $SECONDS "in total"
exit $failed
