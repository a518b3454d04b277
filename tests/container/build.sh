#!/bin/bash
# build.sh DIRECTORY: builds etc/Containerfile on each base, without a registry. DIRECTORY keeps bases and images. Needs root.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
directory=$(realpath -m "$1")
# shellcheck source=tests/container/kit.sh
. "$here/kit.sh"

PATH=$PATH:/usr/sbin

for suite in bookworm trixie; do
	base=$suite-$(sha256sum <"$here/base.sh" | cut -c-12)
	if ! buildah inspect --type image "localhost/$base" >/dev/null 2>&1; then
		[ -e "$directory/$base.tar" ] || timeout 30m "$here/base.sh" "$directory/$base.tar" $suite
		container=$(buildah from scratch)
		buildah add -q "$container" "$directory/$base.tar" /
		buildah commit -q --rm --format docker "$container" "localhost/$base"
	fi
	buildah build --format docker --pull-never --build-arg "BASE=localhost/$base" -t "localhost/logbroker-$suite" \
	    -f "$here/../../etc/Containerfile" "$here/../.."
done
buildah rmi --prune
buildah images --format 'size: {{.Name}} {{.Size}}'
