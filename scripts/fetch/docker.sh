#!/usr/bin/env bash
# Prints a directory that contains a Docker engine and its client, for the tests that start an engine of their own.
#
# The packages are unpacked into the cache alongside Envoy and never installed, so no service starts on this machine.
# They come from the package sources that apt is configured with. Some tests need Docker 25 or later, which Debian 12
# does not have, so there the engine is taken from Debian 13 on the same mirror.
set -euo pipefail

. "$(dirname "$0")/cache.sh"
dir=$cache/docker
if [ -x "$dir/dockerd" ]; then
	echo "$dir"
	exit 0
fi
if ! command -v apt-get >/dev/null; then
	echo "cannot fetch Docker without apt: put dockerd, docker, containerd, its shim, runc and docker-init in $dir" >&2
	exit 1
fi

echo "fetching Docker into $dir" >&2
mkdir -p "$cache"
work=$(mktemp -d "$cache/docker.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial newer/partial empty root bin

# Private package lists leave the machine's own untouched, and need no root.
apt=(-qq -o Dir::Cache="$work" -o APT::Sandbox::User="$(id -un)")
own=("${apt[@]}" -o Dir::State::Lists="$work/lists")
engine=("${own[@]}")
apt-get "${own[@]}" update >&2

# shellcheck disable=SC2016 # apt expands the variable.
mirror=$(apt-get "${own[@]}" indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
if [ -n "$mirror" ]; then
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >newer.list
	engine=("${apt[@]}" -o Dir::State::Lists="$work/newer" -o Dir::Etc::SourceList="$work/newer.list"
		-o Dir::Etc::SourceParts="$work/empty")
	apt-get "${engine[@]}" update >&2
fi

packages=(docker.io containerd)
if apt-cache "${engine[@]}" show docker-cli >/dev/null 2>&1; then # Since Debian 13, the client is a separate package.
	packages+=(docker-cli)
fi
apt-get "${engine[@]}" download "${packages[@]}" >&2
apt-get "${own[@]}" download runc tini >&2 # The runc of a newer release would need a newer C library.
for package in *.deb; do
	dpkg -x "$package" root
done

find root/usr/bin root/usr/sbin -maxdepth 1 -type f -exec mv -t bin {} +
ln -sf tini-static bin/docker-init
bin/dockerd --version >&2
# The rename is atomic. It fails if a concurrent run has finished first, which is just as good.
mv -T bin "$dir" 2>/dev/null || [ -x "$dir/dockerd" ]
echo "$dir"
