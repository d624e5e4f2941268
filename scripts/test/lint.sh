#!/usr/bin/env bash
# Runs the linters, and fails if a generated file is out of date.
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
$built go vet ./...
$built go vet -tags grpcnotrace,long,clients,release ./e2e/... ./eds/internal/bench/fanout
$built "$staticcheck" ./...
$built "$staticcheck" -tags grpcnotrace,long,clients,release ./e2e/... ./eds/internal/bench/fanout
fixes=$($built go fix -diff ./...) || [ -n "$fixes" ] || fail "go fix could not run; it says why above"
[ -z "$fixes" ] || { echo "$fixes"; fail "go fix wants to change the above"; }
go mod verify >/dev/null || fail "a module is not what go.sum says"
go mod tidy -diff >/dev/null || fail "go.mod is not tidy: run go mod tidy"
$built go test ./envoy -run Samples -count=1 >/dev/null || fail "the sample files in envoy/ are not what the code writes: go test ./envoy -run Samples -update"
scripts/test/lint-scripts.sh
# These gosec rules are excluded:
#   G104        errors that are ignored on purpose are assigned to _
#   G115        integer conversions are range-checked where they are made
#   G204, G304  the operator chooses the programs and files
#   G404        random delays and orderings need not be secret
#   G705        every response has a content type and the header nosniff
gosec=github.com/securego/gosec/v2/cmd/gosec@v2.30.0
if go run "$gosec" -version >/dev/null 2>&1; then
	go run -exec $built "$gosec" -quiet -exclude=G104,G115,G204,G304,G404,G705 -exclude-dir=compat -exclude-dir=e2e -exclude-dir=demo -exclude-dir=localfleet -exclude-dir=fanout ./... || fail "gosec has found the above"
else
	echo "lint: gosec cannot be had here: skipped"
fi
# govulncheck has to download the vulnerability database.
vulncheck=golang.org/x/vuln/cmd/govulncheck@v1.9.0
if go run "$vulncheck" -version >/dev/null 2>&1; then
	found=$(go run "$vulncheck" ./... 2>&1) || {
		grep -q "fetching vulnerabilities" <<<"$found" || { echo "$found"; fail "govulncheck has found the above"; }
		echo "lint: govulncheck cannot reach its database: skipped"
	}
else
	echo "lint: govulncheck cannot be had here: skipped"
fi
echo "lint: ok"
