#!/usr/bin/env bash
# Prints the arguments for go test that select the tests which make test-all runs without the race detector, such as
# simulations in virtual time. They are in files whose build tag starts with "!race". The arguments are the directories
# to search, and the script prints nothing if they have no such tests.
set -euo pipefail

files=$(for dir in "$@"; do grep -sl '^//go:build !race' "$dir"/*_test.go || true; done)
[ -n "$files" ] || exit 0
echo "-run ^($(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' $files | paste -sd '|'))\$ $(xargs -n 1 dirname <<<"$files" | sort -u | paste -sd ' ')"
