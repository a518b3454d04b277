# shellcheck shell=bash
# Unpacks nginx and syslog-ng into build/clients/debian, for tests/manual/examples. Run it with bash; it is not a piece.
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
install_once debian "$here/debian.list"
