#!/bin/sh
# A generation that speaks the protocol of 0.5.0, with a kind and a field that a later release might add.
[ -n "$_ROLLCALL_GENERATION" ] || exit 1
exec >&0
echo '{"kind":"unknown"}'
echo '{"kind":"hello","unknown":1}'
while read -r message; do
	case $message in
	*'"kind":"successor"'*) echo '{"kind":"ready"}' ;;
	*'"kind":"retire"'*) echo '{"kind":"retired"}' ;;
	*'"kind":"quit"'*) exit 0 ;;
	esac
done
