#!/usr/bin/env bash
# Runs the tests of make test-all, and ends with a list of the failures. The end-to-end tests run even if a unit test has
# failed. They run last and have the machine to themselves, because each starts several processes and many measure time.
# ARGS holds extra arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/.."

log=$(mktemp)
trap 'rm -f "$log"' EXIT

failed=0
scripts/test.sh 2>&1 | tee -a "$log" || failed=1
scripts/test.sh $(scripts/topics.sh) 2>&1 | tee -a "$log" || failed=1

if [ $failed -eq 0 ]; then
	echo "test-all: all tests passed"
	exit 0
fi
echo
echo "test-all: these tests and packages failed:"
grep -E $'^( *(---|===) FAIL: |FAIL\t|panic: )' "$log" || echo "no test ran to a result; see the errors above"
exit 1
