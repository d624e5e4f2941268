# shellcheck shell=sh
# Registers an endpoint with rollcall over HTTP. Source this file from your script. It needs curl 7.76 or later.
#
# Call rollcall_start once the application runs, and rollcall_stop before you stop the application.
#
# Environment variables:
#   EDS    URLs of EDS servers or of the local agent, separated by commas (default http://127.0.0.1:8080)
#   TOKEN  a registrar's token, if the EDS server requires one

# rollcall_start SERVICE ADDRESS HEALTH registers an address, such as 10.0.0.7:9000 or [2001:db8::7]:9000, and returns
# at once. The endpoint gets traffic once a GET of the path HEALTH succeeds. Failures are logged and retried.
rollcall_start() {
	rollcall_configure "$@"
	rollcall_keep_registered &
	rollcall_pid=$!
}

# rollcall_stop deregisters and waits for requests in flight. It succeeds if rollcall confirmed that they have finished.
rollcall_stop() {
	# The background job sends the request, because only it knows the current list of servers.
	kill -s USR1 "$rollcall_pid" && wait "$rollcall_pid"
}

# rollcall_configure SERVICE ADDRESS HEALTH sets the endpoint for the functions below.
rollcall_configure() {
	rollcall_given_servers=$(echo "${EDS:-http://127.0.0.1:8080}" | tr ', ' '\n')
	rollcall_servers=$rollcall_given_servers
	rollcall_path=/register/$1/$2
	# The instance is new at each start, so a renewal that is still in flight cannot undo the deregistration, and the
	# deregistration does not affect another process at the same address.
	rollcall_body=$(printf '{"health":"%s","instance":"%s-%s"}' "$3" "$$" "$(date +%s)")
	rollcall_retry_seconds=1
}

# rollcall_keep_registered renews the registration until the script exits or rollcall_stop is called.
rollcall_keep_registered() {
	trap 'rollcall_deregister --data "$rollcall_body"; exit $?' USR1
	while kill -0 "$$" 2>/dev/null; do
		rollcall_register || true
		# A trap interrupts wait, but it would not interrupt a sleep in the foreground.
		sleep "$rollcall_retry_seconds" &
		wait "$!" || true
	done
}

# rollcall_register registers or renews the endpoint once. It succeeds if the endpoint is in service.
rollcall_register() {
	rollcall_request PUT "" --data "$rollcall_body" || return
	rollcall_retry_seconds=$(expr "$rollcall_answer" : '.*"again_in_s":\([0-9]*\)')
	rollcall_others=$(expr "$rollcall_answer" : '.*"servers":\[\(\("[^"]*",*\)*\)' |
		tr -d '"' | tr , '\n' | sed "s|^|${rollcall_server%%://*}://|")
	# Stay with this URL until it fails, because a reverse proxy decides whom the requests come from.
	rollcall_servers=$(printf '%s\n' "$rollcall_server" "$rollcall_given_servers" "$rollcall_others" | awk '!seen[$0]++')
	case $rollcall_answer in
	*'"served":true'*) return 0 ;;
	esac
	echo "rollcall: not in service: $rollcall_answer" >&2
	return 1
}

# rollcall_deregister [CURL_OPTION]... ends the registration, whichever instance made it unless the options add a body.
# It succeeds if no requests are in flight any more.
rollcall_deregister() {
	rollcall_request DELETE "?wait=acked" "$@" || return
	case $rollcall_answer in
	*'"acked":true'*)
		echo "rollcall: deregistered, no requests in flight" >&2
		;;
	*)
		echo "rollcall: deregistered, but requests may still be in flight: $rollcall_answer" >&2
		return 1
		;;
	esac
}

# rollcall_request METHOD QUERY [CURL_OPTION]... tries each server until one responds with status 200. It leaves that
# server in rollcall_server, and the response in rollcall_answer.
rollcall_request() {
	rollcall_method=$1
	rollcall_query=$2
	shift 2
	for rollcall_server in $rollcall_servers; do
		# The token goes through standard input, because other users can see a command line.
		if rollcall_answer=$(printf '%s' "${TOKEN:+Authorization: Bearer $TOKEN}" |
			curl --silent --show-error --fail-with-body --globoff --max-time 20 --header @- \
				--request "$rollcall_method" "$@" "$rollcall_server$rollcall_path$rollcall_query"); then
			return 0
		fi
		echo "rollcall: $rollcall_method failed at $rollcall_server: $rollcall_answer" >&2
	done
	return 1
}
