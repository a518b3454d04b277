#!/bin/bash
# cloud.sh DIRECTORY COMMAND...: runs a function of placement.sh, day.sh or durable.sh on the cloud disk, which it mounts
# in the directory. cloud_command starts it in the build directory, as the first process of new namespaces.
#
# shellcheck source=tests/bench/broker.sh
. "$(dirname "$0")/broker.sh"
# shellcheck source=tests/bench/day.sh
. "$(dirname "$0")/day.sh"
# shellcheck source=tests/bench/durable.sh
. "$(dirname "$0")/durable.sh"
# shellcheck source=tests/bench/http.sh
. "$(dirname "$0")/http.sh"
# shellcheck source=tests/bench/placement.sh
. "$(dirname "$0")/placement.sh"

set -eo pipefail
scratch=${1%/*} row=${1##*/}
cd "$1"
start_disk 125 4G 0.0005 "${CLOUD_REQUESTS:-3000}"
cd data
"${@:2}"
