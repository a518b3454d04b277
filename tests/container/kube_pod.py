#!/usr/bin/env python3
"""Derives from a file of etc/kubernetes, on standard input, what podman 4.3 needs in place of a cluster.

    kube_pod.py pod       the ConfigMap, and the pod of the StatefulSet or Job, for "podman kube play"
    kube_pod.py probes    the port and path of each probe
    kube_pod.py stops     the containers in the order in which Kubernetes stops them, each with the pod's grace period
"""

import re
import sys

import yaml


def split_init_containers(spec: dict) -> tuple[list[dict], list[dict]]:
    """Returns the containers that must finish first, and the sidecars."""
    containers = spec.get("initContainers", [])
    sidecars = [container for container in containers if container.get("restartPolicy") == "Always"]
    return [container for container in containers if container not in sidecars], sidecars


def derive_pod(workload: dict) -> dict:
    name = workload["metadata"]["name"]
    if workload["kind"] == "StatefulSet":
        name += "-0"
    spec = workload["spec"]["template"]["spec"]
    for template in workload["spec"].get("volumeClaimTemplates", []):
        volume = template["metadata"]["name"]
        spec["volumes"].append({"name": volume, "persistentVolumeClaim": {"claimName": f"{volume}-{name}"}})
    # podman mounts no Secret, so the test supplies a ConfigMap of that name.
    for volume in spec["volumes"]:
        if "secret" in volume:
            volume["configMap"] = {"name": volume.pop("secret")["secretName"]}
    # podman has no sidecars. Under "Always" it would repeat the init containers, and hide the exit of any other.
    spec["initContainers"], sidecars = split_init_containers(spec)
    spec["containers"] = sidecars + spec["containers"]
    spec["restartPolicy"] = "Never"
    for container in spec["initContainers"] + spec["containers"]:
        container["image"] = re.sub(r"^registry\.example\.com/(.*):TAG$", r"\1", container["image"])
        container["imagePullPolicy"] = "Never"
        # podman would run a probe with the image's curl, which it lacks.
        for key in ("restartPolicy", "startupProbe", "readinessProbe", "livenessProbe"):
            container.pop(key, None)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def main(verb: str) -> None:
    documents = list(yaml.safe_load_all(sys.stdin))
    (workload,) = (document for document in documents if document["kind"] in ("StatefulSet", "Job"))
    spec = workload["spec"]["template"]["spec"]
    running = split_init_containers(spec)[1] + spec["containers"]
    if verb == "pod":
        maps = [document for document in documents if document["kind"] == "ConfigMap"]
        yaml.safe_dump_all([*maps, derive_pod(workload)], sys.stdout)
    elif verb == "probes":
        for container in running:
            for key, probe in container.items():
                if key.endswith("Probe"):
                    print("{port}{path}".format(**probe["httpGet"]))
    elif verb == "stops":
        # Only sidecars wait for other containers. The rest stop together, so assume that the first one is the fastest.
        for container in spec["containers"] + split_init_containers(spec)[1][::-1]:
            print(container["name"], spec["terminationGracePeriodSeconds"])
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1])
