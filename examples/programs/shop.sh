#!/bin/sh
# Starts a web server and registers it with rollcall.sh. Run it with `ADDRESS=127.0.0.1:9000 sh shop.sh`.
set -u

# shellcheck source=examples/programs/rollcall.sh
. "$(dirname "$0")/rollcall.sh"

address=${ADDRESS:-127.0.0.1:9000}
host=$(echo "${address%:*}" | tr -d '[]') # An IPv6 address is written in brackets.
port=${address##*:}

python3 -m http.server --bind "$host" "$port" &
server=$!

shut_down() {
	rollcall_stop # The server keeps answering until this returns.
	kill "$server"
	exit 0
}

rollcall_start shop "$address" /
trap shut_down INT TERM
wait "$server"
