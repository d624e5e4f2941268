#!/usr/bin/env bash
# Checks that the libraries compile for Windows and macOS, and that the commands compile with the newest Go. With that
# version it also tests the packages that use the JSON module, because the module then has another implementation.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/test/common.sh

for platform in windows/amd64 darwin/arm64; do
	GOOS=${platform%/*} GOARCH=${platform#*/} scripts/as-built.sh go build ./upstream ./client ./fleet
done

if ! scripts/with-go.sh newest go version; then
	echo "portability: skipped the newest Go, because it cannot be downloaded"
	exit 0
fi
json_users=$(go list -f '{{.ImportPath}} {{.Imports}}' ./... | awk '/go-json-experiment/ { print $1 }')
scripts/with-go.sh newest scripts/as-built.sh go build ./cmd/...
scripts/with-go.sh newest scripts/as-built.sh scripts/test/go-test.sh ${ARGS:-} $json_users
