#!/usr/bin/env bash
# Prints the topics of the end-to-end tests, which are the packages that call harness.Main, as ./e2e/NAME. With a regular
# expression, it prints only the topics whose tests match it, which saves linking the others.
set -euo pipefail
cd "$(dirname "$0")/.."

for main in $(grep -lF 'harness.Main(' e2e/*/*_test.go); do
	topic=./$(dirname "$main")
	if grep -qE "${1:-.}" "$topic"/*_test.go; then echo "$topic"; fi
done
