#!/bin/sh
# Prints a directory with the packages of a requirements file, such as scripts/test/python-linters.txt. If they are not
# in the cache yet, the script installs them with python3 and pip.
set -eu
. "$(dirname "$0")/cache.sh"
requirements=$1

install_packages() { # directory
	# pip verifies any hashes in the file.
	python3 -m pip install --quiet --disable-pip-version-check --root-user-action=ignore --retries 9 --no-deps \
		--only-binary=:all: --target "$1" --requirement "$requirements"
}

# Some packages are compiled for one version of Python, so each version has its own directory.
python=$(python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')
dir=$cache/python-$(checksum "$requirements")-$python
fill_once "$dir" install_packages
echo "$dir"
