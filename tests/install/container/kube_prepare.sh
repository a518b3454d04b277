#!/bin/bash
# kube_prepare.sh DIRECTORY: puts there all that kube.sh needs from the network: cluster/tools, validator and images.tar.
# The images get the names that etc/kubernetes has, so its files run unedited.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
directory=$(realpath -m "$1")
registry=registry.example.com

engine() {
	"$here/engine.sh" "$directory" "$@"
}

"$here/cluster.sh" "$directory/cluster" fetch
[ -x "$directory/validator/bin/kubernetes-validate" ] ||
    python3 -m pip install -q --disable-pip-version-check --target "$directory/validator" kubernetes-validate==1.37.0
engine serve &
trap 'engine stop' EXIT
"$here/images.sh" "$directory"
for image in logbroker logbroker-backup; do
	engine run podman tag docker.io/library/$image $registry/$image:TAG
done
engine run podman save -q -m $registry/logbroker{,-backup}:TAG >"$directory/images.tar"
