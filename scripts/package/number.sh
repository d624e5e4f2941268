#!/usr/bin/env bash
# Prints the version of an OS package, such as 1.2.3+20260102030405.g0123abcd, given the commit's Unix time and its hash.
# Run it in the root of the checkout. The time makes package managers sort a commit after earlier commits, and before
# the next release. Tags play no part.
#
# If VERSION is a version number, such as v1.2.3, it is used instead. The output of git describe is not one, because
# v1.2.3-4-g0123abcd would sort before v1.2.3.
set -euo pipefail
when=$(date -u -d "@$1" +%Y%m%d%H%M%S) commit=$2 version=${VERSION:-}
if [[ $version =~ ^(v[0-9]|[0-9]+\.) && ! $version =~ -[0-9]+-g[0-9a-f]+ ]]; then
	echo "${version#v}"
else
	release=$(grep '^const release = ' cmd/rollcall/cli/version.go | cut -d '"' -f 2)
	echo "$release+$when${commit:+.g$commit}"
fi
