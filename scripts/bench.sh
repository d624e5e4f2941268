#!/usr/bin/env bash
# Runs one of the benchmarks that docs/performance.md lists. The further arguments are passed on to it.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/test/common.sh

benchmark=${1:-}
shift || true
case $benchmark in
fleet)
	# With BASE, it builds that commit too, and measures the two builds alternately.
	[ -n "${BASE:-}" ] || scripts/fetch/system-packages.sh
	go run ./e2e/bench ${BASE:+-against "$BASE"} "$@"
	;;
peers)
	# It needs root and micromamba.
	scripts/fetch/system-packages.sh peers
	go run ./e2e/bench/peers "$@"
	;;
setups)
	# It needs root, ip and nft.
	scripts/as-built.sh go run ./e2e/bench/peers -setups "$@"
	;;
broken)
	# It needs root, micromamba and Node.js. Its rows run side by side.
	scripts/fetch/system-packages.sh
	ARGS='' test_topics -tags grpcnotrace,standalone -run '^TestBenchBrokenCopy' -v -parallel 6 "$@" ./e2e/containers
	;;
logins)
	ARGS='' test_topics -tags grpcnotrace,standalone -run '^TestBenchAccessLists' -v "$@" ./e2e/routing
	;;
stops)
	# With BASE, it builds that commit too, and the two builds take turns.
	scripts/as-built.sh go run ./e2e/bench/stops ${BASE:+-against "$BASE"} "$@"
	;;
members)
	scripts/as-built.sh go run ./e2e/bench/members "$@"
	;;
fanout)
	go run ./eds/internal/bench/fanout "$@"
	go test ./eds/internal/xds/resources -run XXX -bench MergeToBytes -benchtime 300x
	;;
gossip)
	# It needs about 25 minutes of one core and 6 GB of memory.
	go test ./gossip -count=1 -timeout 3h -v -run 'NoEventIsLost|ModelMatchesRealMembers' -members 1000 -modelled 10,100,300,1000
	go run ./gossip/internal/bench
	go test ./eds -count=1 -v -run EveryServerQuicklyRemovesEndpoints -machines 1000
	;;
agents)
	go run ./eds/internal/bench/agents "$@"
	;;
idle)
	# It needs root and micromamba.
	scripts/fetch/system-packages.sh
	ARGS='' test_topics -tags grpcnotrace,standalone -run '^TestBenchIdleMachine' -v "$@" ./e2e/containers
	;;
*)
	echo "make bench: there is no benchmark \"$benchmark\": set BENCH to fleet, peers, setups, broken, logins, stops, members, fanout, gossip, agents or idle" >&2
	exit 2
	;;
esac
