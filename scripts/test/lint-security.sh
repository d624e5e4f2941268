#!/usr/bin/env bash
# Runs gosec and govulncheck. Both need downloads, so the last line is a verdict that lists any linter that was skipped.
set -euo pipefail
cd "$(dirname "$0")/../.."

fail() { echo "lint: $1" >&2; exit 1; }
skipped=
skip() { skipped+="${skipped:+ and }$1 ($2)"; } # linter reason

# These gosec rules are excluded:
#   G104        errors that are ignored on purpose are assigned to _
#   G115        integer conversions are range-checked where they are made
#   G204, G304  the operator chooses the programs and files
#   G404        random delays and orderings need not be secret
#   G705        every response has a content type and the header nosniff
gosec=github.com/securego/gosec/v2/cmd/gosec@v2.31.0
if go run "$gosec" -version >/dev/null 2>&1; then
	go run -exec scripts/as-built.sh "$gosec" -quiet -exclude=G104,G115,G204,G304,G404,G705 \
		-exclude-dir={compat,e2e,demo,localfleet,fanout} ./... || fail "gosec has found the above"
else
	skip gosec "cannot download it"
fi

vulncheck=golang.org/x/vuln/cmd/govulncheck@v1.11.0
if ! go run "$vulncheck" -version >/dev/null 2>&1; then
	skip govulncheck "cannot download it"
elif ! found=$(go run "$vulncheck" ./... 2>&1); then
	grep -q "fetching vulnerabilities" <<<"$found" || { echo "$found"; fail "govulncheck has found the above"; }
	skip govulncheck "cannot reach its database"
fi
echo "lint: ok${skipped:+, but skipped $skipped}"
