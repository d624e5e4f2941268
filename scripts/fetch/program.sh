#!/bin/sh
# Prints the path of a program that the tests need in a version that Debian does not have, as in
# "scripts/fetch/program.sh traefik 3.7.1". If it is not in the cache yet, the script installs it with micromamba.
# If the package is not named after the program, give both, as in "minio-client/mc".
set -eu

package=${1%/*} name=${1#*/} version=$2
. "$(dirname "$0")/cache.sh"
dir=$cache/$package-$version
if [ ! -x "$dir/bin/$name" ]; then
	command -v micromamba >/dev/null || { echo "no micromamba, which would install $name" >&2; exit 1; }
	echo "fetching $name $version into $dir" >&2
	micromamba create --yes --quiet --prefix "$dir" --channel conda-forge "$package=$version" >&2
fi
echo "$dir/bin/$name"
