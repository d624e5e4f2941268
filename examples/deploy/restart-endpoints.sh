#!/bin/bash
# Restarts the endpoints of a service one at a time, and drains each through the HTTP API first. See README.md.
#
# Usage: ./restart-endpoints.sh SERVICE IP:PORT...
set -euo pipefail
hosts=http://localhost:8080/edsservice/$1/hosts
shift

# check CONDITION CURL_ARGUMENT... sends a request, and fails unless the response meets the condition.
check() {
  local condition=$1 response
  shift
  response=$(curl -sS -H 'content-type: application/json' "$@") || return
  jq -r '"warning: " + .warnings[]?' <<<"$response" >&2
  if ! jq -e "$condition" <<<"$response" >/dev/null; then
    echo "expected $condition, got $response" >&2
    return 1
  fi
}

# retry COMMAND... repeats a command for about a minute. It shows only the errors of the last attempt.
retry() {
  for _ in {1..120}; do
    "$@" 2>/dev/null && return
    sleep 0.5
  done
  "$@"
}

# expected_etag ID prints the ETag of a drain that an earlier run has left, or else "auto", which means no override.
expected_etag() {
  local response own='.state == "drain" and .reason == "deploy" and .load_balancing_weight == null and .tags == null'
  response=$(curl -fsS -i "$hosts/$1" | tr -d '\r') || return
  if sed '1,/^$/d' <<<"$response" | jq -e ".override | $own" >/dev/null; then
    grep -i '^etag:' <<<"$response" | cut -d ' ' -f 2
  else
    echo '"auto"'
  fi
}

for address in "$@"; do
  id=$(curl -fsS "$hosts/$address" | jq -er .endpoint.id)
  etag=$(expected_etag "$id")

  # Drain the process, unless no other can take its requests, and wait for the clients and the requests in flight.
  check .acked -X PATCH "$hosts/$id?keep=1&wait=acked&timeout=30s" -H "if-match: $etag" \
    -H 'x-rollcall-keep-groups: true' -d '{"state":"drain","expires_in":"10m","reason":"deploy"}'
  sleep 10 # Allow for requests that no load report shows, such as those of gRPC clients.

  ./restart "$address"

  # Ask the application first, because rollcall may not have noticed the restart yet.
  retry curl -fsS -m 5 -o /dev/null "http://$address/healthz"
  retry check '.endpoint.state | IN("healthy", "unprobed")' "$hosts/$address"

  # End the drain. A 404 means that it has already ended, because the old process deregistered.
  check '.status == null or .status == 404' -X PATCH "$hosts/$id?wait=acked" -d '{"state":null}'
done
