#!/usr/bin/env bash
# Prints the version of an OS package, given the output of git describe and the commit's Unix time. Package managers
# must sort an untagged commit after the last release and after earlier commits, but before the next release.
set -euo pipefail
version=$1 when=$(date -u -d "@$2" +%Y%m%d%H%M%S)
if [[ $version =~ ^v([0-9]+\.[0-9]+)\.([0-9]+)-[0-9]+-(g.+)$ ]]; then
	echo "${BASH_REMATCH[1]}.$((BASH_REMATCH[2] + 1))-$when.${BASH_REMATCH[3]}"
elif [[ $version =~ ^v([0-9].*)-[0-9]+-(g.+)$ ]]; then # The last tag is a release candidate.
	echo "${BASH_REMATCH[1]}.$when.${BASH_REMATCH[2]}"
elif [[ $version == v[0-9]* ]]; then
	echo "${version#v}"
else
	echo "0.0.1-$when.g${version:-unknown}" # This sorts after the 0.0.0 packages, whose versions have no time.
fi
