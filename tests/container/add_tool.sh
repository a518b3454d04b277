#!/bin/bash
# add_tool.sh ROOT gcc|python: installs GCC 16 or Python 3.15 from conda-forge below ROOT, with its commands in /usr/local/bin.
# With the Debian of base.sh, this stands in for the official image of that name.
set -euo pipefail
root=$(realpath -m "$1")
prefix=/opt/$2
umask 022

create() {
	rm -rf "$root$prefix"
	micromamba create -y -q --always-copy -p "$root$prefix" --relocate-prefix "$prefix" -c conda-forge "$@"
	mkdir -p "$root/usr/local/bin"
}

case $2 in
gcc)
	# Like the official GCC, this one uses Debian's headers and libraries. conda's specs would add an RPATH.
	create --no-deps {gcc_impl_linux-64,libgcc-devel_linux-64,libgcc}=16 {binutils,ld}_impl_linux-64
	rm "$root$prefix"/lib/gcc/*/*/specs
	install /dev/stdin "$root/usr/local/bin/gcc" <<-END
		#!/bin/sh
		exec $prefix/bin/$HOSTTYPE-conda-linux-gnu-gcc --sysroot=/ \
		    -idirafter /usr/include/$HOSTTYPE-linux-gnu -B/usr/lib/$HOSTTYPE-linux-gnu "\$@"
	END
	;;
python)
	create python=3.15
	ln -sf "$prefix"/bin/python3{,.15} "$root/usr/local/bin"
	;;
esac
