#!/bin/bash
# images.sh DIRECTORY: builds both targets of etc/Containerfile in the engine that serves in DIRECTORY, without a registry.
# ENGINE is as for engine.sh.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
directory=$(realpath "$1")
# shellcheck source=tests/kit/python.sh
. "$here/../../kit/python.sh"
base=$directory/trixie-$(sha256sum <"$here/base.sh" | cut -c-12).tar

engine() {
	"$here/engine.sh" "$directory" "$@"
}

# Docker's builds have no route out, so their base takes the packages of etc/Containerfile from the engine.
prepare_docker_base() {
	engine offer autoconf automake libtool make libc6-dev pkg-config libevent-dev libinih-dev zlib1g-dev libzstd-dev \
	    libllhttp-dev ca-certificates rclone
	engine run docker import "$base" imported
	engine build -t debian:13-slim - <<-END
		FROM imported
		RUN echo 'deb [trusted=yes] http://192.0.2.53/ ./' >/etc/apt/sources.list
	END
}

prepare_podman_base() {
	engine run podman import -q "$base" docker.io/library/debian:13-slim
}

add_python() {
	copy_python "$1"
	ln -s python3.15 "$1/usr/local/bin/python3"
}

# build_stand_in IMAGE COMMAND: replaces that official image. The command gets a directory, and adds to it what Debian lacks.
build_stand_in() {
	! engine run "$ENGINE" image inspect "docker.io/library/$1" &>/dev/null || return 0
	rm -rf "$directory/tool"
	mkdir -p "$directory"/tool/{opt,usr/local/bin}
	"$2" "$directory/tool"
	engine build -f - -t "docker.io/library/$1" "$directory/tool" <<<$'FROM debian:13-slim\nCOPY . /'
}

: "${ENGINE:=podman}"
if [ ! -e "$base" ] || ! engine run "$ENGINE" image inspect docker.io/library/debian:13-slim &>/dev/null; then
	[ -e "$base" ] || PATH=$PATH:/usr/sbin timeout 30m "$here/base.sh" "$base" trixie
	"prepare_${ENGINE}_base"
fi
build_stand_in gcc:16-trixie "$here/add_gcc.sh"
cd "$here/../../.."
engine build -f etc/Containerfile -t docker.io/library/logbroker .
engine build -f etc/Containerfile -t docker.io/library/logbroker-backup --target backup .
# The page's Python consumer uses this image.
build_stand_in python:3.15-slim add_python
engine run "$ENGINE" images --format 'size: {{.Repository}} {{.Size}}' 'logbroker*'
