"""A node with the service of this folder. Each table gets its own tenant."""

import contextlib
import http.client
import json
import os
import shutil
import socket
import subprocess
from pathlib import Path

from processes import output, server


class Node:
    def __init__(self, program, folder):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.address = f"127.0.0.1:{probe.getsockname()[1]}"
        self.program, self.folder, self.tenants = program, folder, 0
        bundle = str(folder / "tables.onebox")
        self.env = {**os.environ, "ONEBOX_SERVICE": bundle, "ONEBOX_URL": f"http://{self.address}"}

    @contextlib.contextmanager
    def running(self):
        project = shutil.copytree(Path(__file__).parent / "service", self.folder / "service")
        output(self.program, "build", "--out", self.env["ONEBOX_SERVICE"], cwd=project)
        serve = ["setpriv", "--pdeathsig=KILL", self.program, "serve", "--listen", self.address]
        serve += ["--dev", "--data", self.folder / "data"]
        with server(serve, self.folder / "node.log", lambda: self.call("/health/ready"), env=self.env):
            yield self

    def call(self, path, body=None, tenant=None):
        headers = {"Content-Type": "application/json", **({"Onebox-Tenant": tenant} if tenant else {})}
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
            response = connection.getresponse()
            if response.status >= 300:
                raise OSError(f"{path}: {response.status} {response.read()}")
            return response.read()

    def new_tenant(self):
        self.tenants += 1
        self.call("/onebox/v1/tenants", {"name": f"t{self.tenants}"})
        return f"t{self.tenants}"

    def run(self, tenant, *arguments):
        command = [self.program, *arguments, "--tenant", tenant]
        return subprocess.run(command, env=self.env, input=b"", capture_output=True, check=False)
