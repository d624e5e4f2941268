# shellcheck shell=sh
# The cache that the scripts in this directory share. Source this file.

cache=${ROLLCALL_CACHE:-${XDG_CACHE_HOME:-${HOME:?neither ROLLCALL_CACHE, XDG_CACHE_HOME nor HOME is set}/.cache}/rollcall}

checksum() { cksum <"$1" | cut -d ' ' -f 1; }

# Creates a directory of the cache unless it exists, by calling a function that fills an empty directory. The directory
# appears only when it is complete, so interrupted and concurrent runs are safe.
fill_once() { # directory function
	[ ! -d "$1" ] || return 0
	mkdir -p "$cache"
	partial=$(mktemp -d "$cache/.fetch-XXXXXX")
	trap 'rm -rf "$partial"' EXIT
	trap 'exit 1' HUP INT TERM
	mkdir "$partial/content"
	echo "fetching $1" >&2
	"$2" "$partial/content" >&2
	# The rename fails if a concurrent run has finished first, which is just as good.
	mv -T "$partial/content" "$1" 2>/dev/null || [ -d "$1" ]
}
