"""Stands in for the kubelets: runs each scheduled pod as rendered, and reports its status.

A server that exits by itself, or with an error, fails the drill instead of being restarted. The files
of Secrets and ConfigMaps follow their objects while a pod runs.
"""

import base64
import contextlib
import os
import re
import signal
import subprocess
import time
from pathlib import Path

from control_plane import CORE, Object, api, attempt, send
from machine import (
    WORK,
    Container,
    Mount,
    Network,
    background,
    hosts,
    images,
    instruction,
    stop,
)

# The pods that run, by name.
pods: dict[str, Pod] = {}
# The ready addresses of each Service.
endpoints: dict[str, list[str]] = {}
# The names of the pods that must not start, as on a machine that is down.
held: set[str] = set()


def follow_api_server() -> None:
    started: set[str] = set()
    while True:
        found = {it["metadata"]["uid"]: it for it in api(f"{CORE}/pods")["items"]}
        for pod in list(pods.values()):
            if pod.uid not in found or "deletionTimestamp" in found[pod.uid]["metadata"]:
                pod.is_deleted = True
        for uid, item in found.items():
            name = item["metadata"]["name"]
            is_free = name not in held and name not in pods
            if uid not in started and "nodeName" in item["spec"] and is_free:
                started.add(uid)
                pods[name] = Pod(item)
                background(pods[name].run)
        publish_endpoints()
        time.sleep(0.3)


def publish_endpoints() -> None:
    names = {}
    for item in api("/apis/discovery.k8s.io/v1/namespaces/drill/endpointslices")["items"]:
        service = item["metadata"]["labels"]["kubernetes.io/service-name"]
        ready = [it for it in item["endpoints"] or [] if it["conditions"]["ready"]]
        endpoints[service] = [it["addresses"][0] for it in ready]
        for it in ready:
            names[f"{service}.drill.svc.cluster.local"] = it["addresses"][0]
            if "hostname" in it:
                names[f"{it['hostname']}.{service}.drill.svc.cluster.local"] = it["addresses"][0]
    hosts.update(names)
    for name in hosts.keys() - names.keys():
        del hosts[name]


def secret(name: str, is_optional: bool = False) -> dict[str, bytes]:
    if is_optional and attempt(f"{CORE}/secrets/{name}")[0] == 404:
        return {}
    data = api(f"{CORE}/secrets/{name}")["data"]
    return {key: base64.b64decode(value) for key, value in data.items()}


def project(folder: Path, files: dict[str, bytes]) -> None:
    """Replaces all files at once, through the link `..data`."""
    data = folder / "..data"
    if data.exists() and files == {it.name: it.read_bytes() for it in data.iterdir()}:
        return
    version = folder / f"..{time.time_ns()}"
    version.mkdir()
    for name, content in files.items():
        (version / name).write_bytes(content)
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").rename(data)
    for name in files:
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")


class Pod:
    container: Container
    process: subprocess.Popen[bytes]

    def __init__(self, item: Object) -> None:
        self.name: str = item["metadata"]["name"]
        self.uid: str = item["metadata"]["uid"]
        self.spec: Object = item["spec"]
        self.annotations: Object = item["metadata"].get("annotations", {})
        self.network = Network()
        self.is_deleted = self.is_ready = self.has_crashed = False

    def run(self) -> None:
        security = self.spec["securityContext"]
        assert f"{security['runAsUser']}:{security['runAsGroup']}" == instruction("USER")
        volumes = {volume["name"]: self.volume(volume) for volume in self.spec["volumes"]}
        for spec in self.spec.get("initContainers", []):
            assert self.create(spec, volumes).start(spec["command"]).wait() == 0, self.name
        [spec] = self.spec["containers"]
        self.container = self.create(spec, volumes)
        self.process = self.container.start(spec["command"])
        self.is_ready = "ports" in spec and "readinessProbe" not in spec
        self.report("Running")
        if "readinessProbe" not in spec:
            while self.process.poll() is None and not self.is_deleted:
                time.sleep(0.1)
        else:
            self.serve(spec)
        code = stop(self.process, signal.SIGKILL)
        self.network.unplug()
        self.is_ready = False
        self.report("Succeeded" if code == 0 else "Failed")
        if self.is_deleted:
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
            attempt(f"{CORE}/pods/{self.name}", "DELETE", options)
        del pods[self.name]

    def serve(self, spec: Object) -> None:
        readiness, failures = spec["readinessProbe"], 0
        while not self.is_deleted and not self.has_crashed:
            assert self.process.poll() is None, f"{self.name} has exited; see its log"
            self.refresh()
            failures = 0 if self.probe(readiness) else failures + 1
            if not self.is_ready and failures == 0:
                self.is_ready = self.probe(spec["startupProbe"]) and self.probe(
                    spec["livenessProbe"]
                )
                self.report("Running")
            elif self.is_ready and failures >= readiness["failureThreshold"]:
                self.is_ready = False
                self.report("Running")
            due = time.monotonic() + (readiness["periodSeconds"] if self.is_ready else 0.3)
            while time.monotonic() < due and not self.is_deleted and not self.has_crashed:
                time.sleep(0.1)
        if not self.has_crashed:
            hook = self.container.start(spec["lifecycle"]["preStop"]["exec"]["command"])
            assert hook.wait(self.spec["terminationGracePeriodSeconds"]) == 0, self.name
            assert stop(self.process, signal.SIGTERM) == 0, f"{self.name} did not stop cleanly"

    def probe(self, probe: Object) -> bool:
        get = probe["httpGet"]
        url = f"{get['scheme']}://{self.network.address}:{get['port']}{get['path']}"
        return send(url)[0] == 200

    def report(self, phase: str) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(self.is_ready), "lastTransitionTime": now}
        status = {"phase": phase, "podIP": self.network.address, "conditions": [ready]}
        patch = {"metadata": {"uid": self.uid}, "status": status}
        # The pod may have been deleted meanwhile.
        attempt(f"{CORE}/pods/{self.name}/status", "PATCH", patch)

    def refresh(self) -> None:
        for volume in self.spec["volumes"]:
            # A kubelet keeps the files of an object that is gone.
            with contextlib.suppress(AssertionError):
                if (files := self.files(volume)) is not None:
                    project(WORK / f"{self.uid}-{volume['name']}", files)

    def files(self, volume: Object) -> dict[str, bytes] | None:
        if source := volume.get("secret"):
            return secret(source["secretName"], source.get("optional", False))
        if source := volume.get("configMap"):
            data = api(f"{CORE}/configmaps/{source['name']}")["data"]
            return {key: value.encode() for key, value in data.items()}
        if source := volume.get("downwardAPI"):
            return {
                item["path"]: self.annotations[item["fieldRef"]["fieldPath"].split("'")[1]].encode()
                for item in source["items"]
            }
        assert "emptyDir" in volume or "persistentVolumeClaim" in volume, volume
        return None

    def volume(self, volume: Object) -> Path:
        folder = WORK / f"{self.uid}-{volume['name']}"
        if claim := volume.get("persistentVolumeClaim"):
            bound = api(f"{CORE}/persistentvolumeclaims/{claim['claimName']}")
            folder = WORK / str(bound["spec"]["volumeName"])
        folder.mkdir(exist_ok=True)
        if (files := self.files(volume)) is not None:
            project(folder, files)
        os.chown(folder, 0, self.spec["securityContext"]["fsGroup"])
        folder.chmod(0o2775)
        return folder

    def create(self, spec: Object, volumes: dict[str, Path]) -> Container:
        variables: dict[str, str] = {}
        for source in spec.get("envFrom", []):
            values = secret(source["secretRef"]["name"])
            variables |= {key: value.decode() for key, value in values.items()}
        for variable in spec.get("env", []):
            variables[variable["name"]] = self.value(variable, variables)
        mounts = [
            Mount(volumes[mount["name"]], mount["mountPath"], mount.get("readOnly", False))
            for mount in spec.get("volumeMounts", [])
        ]
        image = images[spec["image"].split(":")[0]]
        return Container(f"{self.name}.{spec['name']}", self.network, mounts, variables, image)

    def value(self, variable: Object, earlier: dict[str, str]) -> str:
        if "value" in variable:
            return re.sub(r"\$\((\w+)\)", lambda it: earlier[it[1]], str(variable["value"]))
        if source := variable["valueFrom"].get("configMapKeyRef"):
            return str(api(f"{CORE}/configmaps/{source['name']}")["data"][source["key"]])
        # The drill's API server does not copy the zone of a machine to the labels of its pods.
        zone = str(self.spec["nodeName"][0])
        fields = {"name": self.name, "labels['topology.kubernetes.io/zone']": zone}
        return fields[variable["valueFrom"]["fieldRef"]["fieldPath"].removeprefix("metadata.")]
