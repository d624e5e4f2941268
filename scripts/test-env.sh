# shellcheck shell=bash
# The environment that all test scripts share. Source this file.

# Property tests draw the same cases in every run. Set RAPID_SEED=0 for new ones.
export RAPID_SEED=${RAPID_SEED:-1}

# By default, every process built with the race detector sleeps for a second before it exits.
export GORACE=${GORACE:-atexit_sleep_ms=0}
