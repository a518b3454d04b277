#!/bin/bash
# build.sh DIRECTORY: builds etc/Containerfile without a registry. DIRECTORY keeps the bases and the image. Needs root.
set -euo pipefail
# buildah leaves its store mounted. That mount ends with this namespace.
[ $$ -eq 1 ] || exec unshare --pid --fork --kill-child --mount-proc "$0" "$@"
here=$(realpath "$(dirname "$0")")
directory=$(realpath -m "$1")
# shellcheck source=tests/install/container/kit.sh
. "$here/kit.sh"

PATH=$PATH:/usr/sbin

base=$directory/trixie-$(sha256sum <"$here/base.sh" | cut -c-12).tar
gcc=docker.io/library/gcc:16-trixie

if [ ! -e "$base" ] || ! buildah inspect --type image $gcc >/dev/null 2>&1; then
	[ -e "$base" ] || timeout 30m "$here/base.sh" "$base" trixie
	container=$(buildah from scratch)
	buildah add -q "$container" "$base" /
	buildah commit -q --format docker "$container" docker.io/library/debian:13-slim
	"$here/add_gcc.sh" "$(buildah mount "$container")"
	buildah commit -q --rm --format docker "$container" $gcc
fi
buildah build --format docker --pull-never -t localhost/logbroker -f "$here/../../../etc/Containerfile" "$here/../../.."
buildah rmi --prune
buildah images --format 'size: {{.Name}} {{.Size}}'
