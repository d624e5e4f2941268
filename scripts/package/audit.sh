#!/usr/bin/env bash
# Verifies the modules against go.sum, writes a CycloneDX SBOM to bin/rollcall.sbom.json, and scans for known
# vulnerabilities. The optional argument is the directory or URL of a vulnerability database
# (https://go.dev/doc/security/vuln/database), and defaults to the public one.
set -euo pipefail
cd "$(dirname "$0")/../.."

go mod verify
go build -o bin/ ./cmd/rollcall ./cmd/rollcall-eds
go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 bin -json -output bin/rollcall.sbom.json bin/rollcall-eds
echo "audit: bin/rollcall.sbom.json has $(grep -c '"purl"' bin/rollcall.sbom.json) modules"
db=${1:-https://vuln.go.dev}
[ ! -d "$db" ] || db=file://$(cd "$db" && pwd)
go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db "$db" ./...
