#!/bin/bash
# build.sh DIRECTORY: builds etc/Containerfile without a registry. DIRECTORY keeps the base and the image. Needs root.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
directory=$(realpath -m "$1")
# shellcheck source=tests/container/kit.sh
. "$here/kit.sh"

PATH=$PATH:/usr/sbin
base=base-$(sha256sum <"$here/base.sh" | cut -c-12)

if ! buildah inspect --type image "localhost/$base" >/dev/null 2>&1; then
	[ -e "$directory/$base.tar" ] || timeout 30m "$here/base.sh" "$directory/$base.tar" bookworm
	container=$(buildah from scratch)
	buildah add -q "$container" "$directory/$base.tar" /
	buildah commit -q --rm --format docker "$container" "localhost/$base"
fi
buildah build --format docker --pull-never --build-arg "BASE=localhost/$base" -t "$image" \
    -f "$here/../../etc/Containerfile" "$here/../.."
buildah rmi --prune
buildah images --format 'size: {{.Name}} {{.Size}}'
