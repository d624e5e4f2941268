# make demo and make test need only Go 1.26 or later, make, and Python 3 with pip, which fetches Envoy.
# CONTRIBUTING.md and e2e/README.md describe the other targets.

.PHONY: demo deb release test test-all check test-long test-clients test-portability test-release compat build envoy setup \
	lint bench bench-against bench-peers bench-fanout bench-gossip bench-agents bench-idle fuzz audit screenshots soak sim

demo: build envoy
	bin/rollcall demo $(ARGS)

# The unit tests with -short, and the end-to-end smoke tests against the real Envoy. Envoy is downloaded during the build.
test:
	@$(MAKE) --no-print-directory -j 2 build envoy
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="$(ARGS)" scripts/test-short.sh

# All unit and end-to-end tests, with the race detector, a browser, containers and network namespaces. Needs root.
test-all: setup build envoy
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="$(ARGS)" scripts/test-all.sh

# Lints and tests your uncommitted changes, or the last commit if there are none. With BASE, it covers everything since
# that commit.
check:
	scripts/check.sh $(BASE)

# The long end-to-end tests, the tests of the benchmarks, and each fuzz target for two seconds.
test-long: setup build envoy
	scripts/setup.sh long
	scripts/fuzz.sh 2s unguided
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="$(ARGS)" scripts/test-long.sh

# Applications in Node.js and Java: proxyless gRPC clients, the registration samples, and Consul's client libraries.
# make test-all covers Go and Python.
test-clients: setup build envoy
	scripts/setup.sh clients
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="-tags=grpcnotrace,clients -run ^TestClients -parallel 2 -timeout 15m $(ARGS)" \
		scripts/test.sh $$(scripts/topics.sh '^func TestClients')

# Compiles the libraries for Windows and macOS, and the commands with the newest supported Go.
test-portability:
	ARGS="$(ARGS)" scripts/test-portability.sh

# The tests that are too slow for .ci/run, which e2e/README.md lists. Run them before each release.
test-release: setup build envoy
	scripts/setup.sh long
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="$(ARGS)" scripts/test-release.sh
	scripts/with-go.sh newest $(MAKE) test BIN=$(BIN)/newest-go

# Checks that programs and data from earlier releases still work. See compat/README.md.
compat:
	compat/check .

# The version is in cmd/rollcall/cli/version.go, and VERSION overrides it. The commit is passed too, because Go does not
# record it in a git worktree.
git = $(shell git $(1) 2>/dev/null)
COMMIT = $(call git,describe --always --exclude '*' --abbrev=40 --dirty)
VARIABLES = github.com/rollcall-fleet/rollcall/cmd/rollcall/cli
LDFLAGS = -s -w -X $(VARIABLES).version=$(VERSION) -X $(VARIABLES).commit=$(COMMIT) \
	-X $(VARIABLES).date=$(call git,log -1 --format=%cI)

BIN = bin

# gRPC's tracing is left out because it needs html/template, which makes the linker keep every exported method and adds a
# sixth to rollcall-eds. Cgo is off because it would add libc to the memory of every process. GOGC applies only to the
# compiler and the linker, which it makes faster.
build:
	GOGC=400 GOMEMLIMIT=1GiB CGO_ENABLED=0 go build -trimpath -tags grpcnotrace -ldflags "$(LDFLAGS)" -o $(BIN)/ ./cmd/rollcall ./cmd/rollcall-eds

# Only the Debian packages rollcall and rollcall-envoy for this machine's architecture, in dist/.
deb:
	scripts/deb.sh

# Archives, packages, images, an SBOM and checksums, in dist/. To package another Envoy than the one that make envoy
# downloads, pass its path as ENVOY_AMD64 or ENVOY_ARM64, and the URL that it came from as ENVOY_ORIGIN.
release:
	scripts/release.sh

envoy:
	scripts/fetch-envoy.sh

setup:
	scripts/setup.sh
	@scripts/fetch-axe.sh >/dev/null

# Runs each fuzz target for FUZZTIME. Failing inputs are saved in the package's testdata/fuzz and become test cases.
FUZZTIME ?= 5m

fuzz:
	scripts/fuzz.sh $(FUZZTIME)

# The linters use the oldest supported Go, because their findings differ between versions.
lint:
	scripts/with-go.sh oldest scripts/lint.sh

# Lists what the binaries contain and scans them for known vulnerabilities. VULNDB is the directory or URL of a
# vulnerability database, and defaults to the public one.
audit:
	scripts/audit.sh $(VULNDB)

bench: setup build envoy
	scripts/setup.sh clients
	go run ./e2e/bench $(ARGS)

# Also builds the commit BASE, and measures the two builds alternately.
bench-against: envoy
	go run ./e2e/bench -against $(or $(BASE),$(error say which commit: make bench-against BASE=COMMIT)) $(ARGS)

# Compares rollcall with Consul and Traefik, Caddy and HAProxy, and prints a Markdown table. Needs root and micromamba.
bench-peers: build envoy
	scripts/setup.sh peers
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) go run ./e2e/bench/peers $(ARGS)

bench-fanout: setup envoy
	go run ./eds/internal/bench/fanout $(ARGS)
	go test ./eds/internal/xds/resources -run XXX -bench MergeToBytes -benchtime 300x

# Measures 1,000 real members in virtual time, a model of larger pools, and 1,000 machines with agents. It needs about
# 25 minutes of one core and 6 GB of memory.
bench-gossip:
	go test ./gossip -count=1 -timeout 3h -v -run 'NoEventIsLost|ModelMatchesRealMembers' -members 1000 -modelled 10,100,300,1000
	go run ./gossip/internal/bench
	go test ./eds -count=1 -v -run AllServersKnowSoon -machines 1000

# Measures what the agents of many machines cost an EDS server, for example with ARGS="-machines 1000 -endpoints 100".
bench-agents: build
	go run ./eds/internal/bench/agents $(ARGS)

# Measures the CPU time of rollcall and Envoy on one idle machine with ten sites. Needs root and micromamba.
bench-idle: build envoy
	scripts/setup.sh long
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) ARGS="-tags=grpcnotrace,long -run ^TestBenchIdleMachine -count=1 -v $(ARGS)" \
		scripts/test.sh ./e2e/containers

# Applies random faults to a fleet of real processes for half an hour, and checks that it recovers from each. Needs root,
# ip, nft, iptables and podman. To repeat a run, pass for example ARGS="-seed 7 -duration 10m".
soak: build envoy
	ROLLCALL_E2E_BIN=$(abspath $(BIN)) scripts/as-built.sh go run ./e2e/soak $(ARGS)

# Applies random faults to simulated fleets in virtual time, with new seeds, for DURATION of real time. To repeat a seed,
# pass for example ARGS="-seed 7".
DURATION ?= 5m

sim:
	scripts/as-built.sh go test -v -count=1 -vet=off -timeout 0 ./e2e/sim -duration $(DURATION) $(ARGS)

# Regenerates the console's screenshots from a real fleet, which runs for an hour to fill the charts.
screenshots: setup envoy
	go run ./e2e/screenshots
