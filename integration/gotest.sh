#!/bin/sh
# gotest.sh NAME FORMAT ARGUMENTS OF GO TEST
# Runs tests through gotestsum, and keeps their events in bin/test/NAME.json. To go test a skipped test and a
# pattern that matches nothing are successes; here they are failures.
set -eu
name=$1 format=$2
shift 2
events=${EVENTS:-bin/test}/$name.json
mkdir -p "$(dirname "$events")"

status=0
# make lint has vetted everything, with more checks than go test has.
"$GOTESTSUM" --format "$format" --format-hide-empty-pkg --jsonfile "$events" -- -vet=off "$@" || status=$?

if grep '"Action":"skip".*"Test":' "$events" >&2; then
	echo "$name: a skipped test is a failure: give it what it needs" >&2
	exit 1
fi
if [ "$status" = 0 ] && ! grep -q '"Action":"pass".*"Test":' "$events"; then
	echo "$name: no test ran" >&2
	exit 1
fi
exit "$status"
