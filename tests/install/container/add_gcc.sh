#!/bin/bash
# add_gcc.sh ROOT: installs GCC 16 from conda-forge as ROOT/usr/local/bin/gcc, on amd64.
# With the Debian of base.sh, this replaces the official image.
set -euo pipefail
root=$(realpath "$1")

# Like the official GCC, this one uses Debian's headers and libraries. conda's specs would add an RPATH.
micromamba create -y -q --always-copy -p "$root/opt/gcc" --relocate-prefix /opt/gcc -c conda-forge --no-deps \
    {gcc_impl_linux-64,libgcc-devel_linux-64,libgcc}=16 {binutils,ld}_impl_linux-64
rm "$root"/opt/gcc/lib/gcc/*/*/specs
install /dev/stdin "$root/usr/local/bin/gcc" <<END
#!/bin/sh
exec /opt/gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ -idirafter /usr/include/x86_64-linux-gnu -B/usr/lib/x86_64-linux-gnu "\$@"
END
