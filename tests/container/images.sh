#!/bin/bash
# images.sh DIRECTORY: builds both targets of etc/Containerfile in the engine that serves in DIRECTORY, without a registry.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
directory=$(realpath "$1")
base=$directory/trixie-$(sha256sum <"$here/base.sh" | cut -c-12).tar

engine() {
	"$here/engine.sh" "$directory" "$@"
}

if [ ! -e "$base" ] || ! engine run podman image exists docker.io/library/debian:13-slim; then
	[ -e "$base" ] || PATH=$PATH:/usr/sbin timeout 30m "$here/base.sh" "$base" trixie
	engine run podman import -q "$base" docker.io/library/debian:13-slim
fi
cd "$here/../.."
engine build -f etc/Containerfile -t docker.io/library/logbroker .
engine build -f etc/Containerfile -t docker.io/library/logbroker-backup --target backup .
# This replaces the image of the page's Python consumer.
engine build -f - -t docker.io/library/python:3.13-slim "$here" <<END
FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends python3
END
engine run podman images --format 'size: {{.Repository}} {{.Size}}' 'logbroker*'
