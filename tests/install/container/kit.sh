# shellcheck shell=bash
# Gives buildah a store of its own in $directory, so that the machine's images and containers stay as they are.
# Where the kernel has no overlay file system, set STORAGE_DRIVER=vfs.
: "${directory:?}"
# This isolation needs no runtime and no cgroups. It gives a container no namespace for processes or for the network.
export BUILDAH_ISOLATION=chroot

buildah() {
	command buildah --root "$directory/store" --runroot "$directory/state" "$@"
}
