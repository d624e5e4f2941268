#!/usr/bin/env bash
# Runs the linters except those of lint-security.sh, and fails if a generated file is out of date.
set -euo pipefail
cd "$(dirname "$0")/../.."

fail() { echo "lint: $1" >&2; exit 1; }

# The repository must not contain large files or binaries.
git ls-files -z | while IFS= read -r -d '' f; do
	[ -f "$f" ] || continue
	[ "$(wc -c <"$f")" -le 1048576 ] || fail "$f is tracked and above 1 MiB"
	case $(head -c 4 "$f" | od -An -tx1 | tr -d ' \n') in
	7f454c46 | cffaedfe | cefaedfe | cafebabe | 4d5a????) fail "$f is tracked and an executable binary" ;;
	esac
done
unformatted=$("$(go env GOROOT)/bin/gofmt" -l $(git ls-files '*.go'))
[ -z "$unformatted" ] || fail "gofmt wants to change: $unformatted"
built=scripts/as-built.sh staticcheck=$(go tool -n staticcheck)
$built go run ./internal/testutil/mixedlogic $(git ls-files '*.go') || fail "the conditions above are hard to read"
# These tags only add files, so one pass covers the code with and without them.
tags=grpcnotrace,long,standalone
$built go vet -tags $tags ./...
$built "$staticcheck" -tags $tags ./...
fixes=$($built go fix -diff ./...) || [ -n "$fixes" ] || fail "go fix could not run; it says why above"
[ -z "$fixes" ] || { echo "$fixes"; fail "go fix wants to change the above"; }
go mod verify >/dev/null || fail "a module is not what go.sum says"
go mod tidy -diff >/dev/null || fail "go.mod is not tidy: run go mod tidy"
$built go test ./envoy -run Samples -count=1 >/dev/null || fail "the sample files in envoy/ are not what the code writes: go test ./envoy -run Samples -update"
scripts/test/lint-scripts.sh
echo "lint: ok, but skipped gosec and govulncheck, which make test-release STAGES=security runs"
