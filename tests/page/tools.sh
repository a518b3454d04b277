#!/bin/bash
# Installs the tools of package-lock.json into tests/page/node_modules, unless they are there. Only tests need them.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=tests/packages.sh
. tests/packages.sh
cd tests/page
# The linter and the browser tests may start at the same time.
exec 9<.
flock 9
# Other builds of Node.js include npm, and conflict with Debian's package of it.
command -v npm >/dev/null || need_packages npm
cmp -s package-lock.json node_modules/.installed && exit
npm ci --include=dev --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error
cp package-lock.json node_modules/.installed
