#!/usr/bin/env bash
# Runs a command with the Go build flags of make build, so that both share the build cache. With other flags, Go would
# compile all dependencies again, which takes minutes.
set -euo pipefail

flags="$(go env GOFLAGS) -trimpath -tags=grpcnotrace"
CGO_ENABLED=0 GOFLAGS=$flags exec "$@"
