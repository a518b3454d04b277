#!/bin/bash
# Installs the tools and libraries of RHEL 8, or the nearest versions, from conda-forge into DIRECTORY.
#
#   tests/unit/old_tools.sh DIRECTORY
set -eu
if ! command -v micromamba >/dev/null; then
	echo 'error: micromamba is missing; this part needs it to install gcc 8 and glibc 2.28 from conda-forge' >&2
	exit 1
fi
mkdir -p "$1/include" "$1/bin"
cd "$1"
# Two environments, because the packages of gcc 8 and libevent 2.1.8 conflict with those of binutils 2.31 and librdkafka.
micromamba create -y -q -p "$PWD/compiler" -c conda-forge gcc_impl_linux-64=8.5 sysroot_linux-64=2.28 libevent=2.1.8 zstd=1.4.4
micromamba create -y -q -p "$PWD/others" -c conda-forge binutils_impl_linux-64=2.31.1 autoconf=2.69 automake=1.16.1 librdkafka
ln -sf "$PWD"/others/x86_64-conda-linux-gnu/bin/{as,ld} bin
# The old linker cannot read this library's debugging sections. strip writes a new file, because the old one is linked to a cache.
libgcc=$(compiler/bin/x86_64-conda-linux-gnu-gcc -print-libgcc-file-name)
strip -g -o stripped "$libgcc"
mv stripped "$libgcc"
# Copy these libraries from the system, so that the compiler does not see the system's other headers.
cp /usr/include/{ini,http_parser,zlib,zconf}.h include
cp /usr/lib/x86_64-linux-gnu/lib{inih,http_parser,z}.a .
touch installed
