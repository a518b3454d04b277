#!/bin/bash
# Runs in a build without logbroker-kafka, and counts the tests of this folder's C programs as skipped.
here=$(dirname "$0")
# shellcheck source=tests/kit/shell.sh
. "$here/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../kit/skip.sh"

mapfile -t names < <(sed -n 's/^START_TEST(\(.*\))$/\1/p' "$here"/*.c)
skip "$without_kafka" "${names[@]}"
finish
