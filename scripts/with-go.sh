#!/usr/bin/env bash
# Runs a command with the oldest or the newest supported Go, as in scripts/with-go.sh newest make test. The go command
# downloads that toolchain, unless its own version differs only in the patch number.
set -euo pipefail

case ${1:-} in
oldest) toolchain=go1.26.8 ;;
newest) toolchain=go1.27.3 ;;
*) echo "usage: $0 oldest|newest COMMAND..." >&2; exit 2 ;;
esac
shift

[[ $(GOTOOLCHAIN=local go env GOVERSION) != "${toolchain%.*}".* ]] || toolchain=local
GOTOOLCHAIN=$toolchain exec "$@"
