#!/usr/bin/env bash
# Checks that the libraries compile for Windows and macOS.
set -euo pipefail
cd "$(dirname "$0")/../.."

for platform in windows/amd64 darwin/arm64; do
	GOOS=${platform%/*} GOARCH=${platform#*/} scripts/as-built.sh go build ./upstream ./client ./fleet
done
