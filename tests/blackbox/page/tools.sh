#!/bin/bash
# Installs the tools of package-lock.json into tests/blackbox/page/node_modules, unless they are there. Only tests need them.
set -eu
cd "$(dirname "$0")"
# The linter and the browser tests may start at the same time.
exec 9<.
flock 9
cmp -s package-lock.json node_modules/.installed && exit
npm ci --include=dev --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error
cp package-lock.json node_modules/.installed
