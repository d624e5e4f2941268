#!/usr/bin/env bash
# Runs all tests of the given packages, with the race detector where make test-all uses it. Of a topic's TestRelease…
# tests, it runs only those that -run selects. ARGS holds extra arguments for go test.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh
: "${1:?give at least one package, such as ./eds or ./e2e/overrides}"

race= plain=
for package in $(list_units "$@"); do
	if needs_race_detector "$package" && ! skips_race_detector "$package"; then race+=" $package"; else plain+=" $package"; fi
done
simulations=$(select_simulations $race)
topics=$(go list "$@" | sed "s|^$(go list -m)|.|" | grep -xF "$(list_topics)" || true)

# The three groups run at once, and several packages of each, because many tests wait for timers and sockets.
[ -z "$simulations" ] || test_simulations -p 3 $simulations &
[ -z "$plain" ] || test_plain -p 3 $plain &
[ -z "$race" ] || test_with_race -p 5 $race &
failed=0
for job in $(jobs -p); do wait "$job" || failed=1; done

[ -z "$topics" ] || test_topics $topics || failed=1
exit $failed
