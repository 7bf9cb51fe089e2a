"""Starts the registries on loopback, and has the variables that point every client to them."""

import contextlib
import json
import os
import re
import shlex
import sys
import urllib.request
from pathlib import Path
from xml.etree import ElementTree

from compat import cache, nodes
from compat.support import image_registry, servers

from .front import Front

NODE_PROGRAMS = ["verdaccio@6.10.4", "npm@11.19.1"]
# The real credentials of whoever runs the rehearsal must not reach a script.
CREDENTIALS = ("GH_", "GITHUB_", "ACTIONS_", "TWINE_", "NPM_", "NODE_AUTH_", "MAVEN_GPG_", "MAVEN_CENTRAL_")
NOT_INHERITED = (*CREDENTIALS, "PIP_", "OTTLA_", "KAFKA_", "PYTHONPATH", "CARGO_TARGET_DIR")


class Registries:
    def __init__(self, home: Path, stack: contextlib.ExitStack) -> None:
        self.home = home
        self.image_port, pypi_port, npm_port = nodes.free_ports(3)
        self.github, self.wheels, self.npm_storage = home / "github", home / "wheels", home / "verdaccio"
        self.pypi, self.npm = f"http://127.0.0.1:{pypi_port}", f"http://127.0.0.1:{npm_port}/"
        self.node_programs = cache.ensure("verdaccio", NODE_PROGRAMS, install_node_programs) / "node_modules" / ".bin"
        self.image_trust = stack.enter_context(image_registry.running(home, self.image_port))
        stack.enter_context(servers.listening(self.pypiserver(pypi_port), pypi_port, home / "pypiserver.log"))
        stack.enter_context(servers.listening(self.verdaccio(npm_port), npm_port, home / "verdaccio.log"))
        self.front = stack.enter_context(Front(home, upstreams(), {"pypi": f"{self.pypi}/simple"}).serving())
        self.env = self.variables()

    def pypiserver(self, port: int) -> list[str | Path]:
        """Like PyPI, it rejects a second upload of a file."""
        python = cache.virtual_environment("pypiserver", cache.COMPAT / "workflows" / "pypiserver.txt")
        self.wheels.mkdir()
        options = ["--host=127.0.0.1", f"--port={port}", "--disable-fallback", "--hash-algo=sha256"]
        return [python, "-m", "pypiserver", "run", *options, "--authenticate=.", "--passwords=.", self.wheels]

    def verdaccio(self, port: int) -> list[str | Path]:
        settings = {
            "storage": str(self.npm_storage),
            "auth": {"htpasswd": {"file": str(self.home / "npm-users")}},
            "uplinks": {"machine": {"url": cache.command(["npm", "config", "get", "registry"]).split()[-1]}},
            "packages": {
                "*ottla*": {"access": "$all", "publish": "$authenticated", "unpublish": "$authenticated"},
                "**": {"access": "$all", "proxy": "machine"},
            },
            "max_body_size": "500mb",
            "web": {"enable": False},
        }
        config = self.home / "verdaccio.yaml"
        config.write_text(json.dumps(settings))
        return [self.node_programs / "verdaccio", "--config", config, "--listen", f"127.0.0.1:{port}"]

    def variables(self) -> dict[str, str]:
        front, programs = self.front.url, self.home / "bin"
        launcher(programs / "gh", f"exec {shlex.join([sys.executable, '-I', str(Path(__file__).with_name('gh.py'))])}")
        # verdaccio has no trusted publishers.
        trust = f'[ "$1" != trust ] || export npm_config_registry={front}/npm/'
        launcher(programs / "npm", f"{trust}\nexec {shlex.quote(str(self.node_programs / 'npm'))}")
        (self.home / "npmrc").write_text(f"{self.npm.removeprefix('http:')}:_authToken={self.npm_login()}\n")
        mirror = f"<mirror><id>rehearsal</id><mirrorOf>*</mirrorOf><url>{front}/maven</url></mirror>"
        (self.home / "settings.xml").write_text(f"<settings><mirrors>{mirror}</mirrors></settings>")
        inherited = {name: value for name, value in os.environ.items() if not name.upper().startswith(NOT_INHERITED)}
        return inherited | {
            "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
            "no_proxy": f"127.0.0.1,{os.environ.get('no_proxy', '')}",
            "OTTLA_CACHE": str(cache.directory()),
            "GH_STUB_ROOT": str(self.github),
            "GITHUB_SERVER_URL": self.github.as_uri(),
            "KEY_SERVER_URL": front,
            "MAVEN_CENTRAL_URL": f"{front}/central",
            "PYPI_INDEX_URL": f"{self.pypi}/simple",
            "TWINE_REPOSITORY_URL": self.pypi,
            "TWINE_USERNAME": "owner",
            "TWINE_PASSWORD": "instead of an identity token",
            # A configuration file could add a second index.
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_INDEX_URL": f"{front}/pypi",
            "PIP_DISABLE_PIP_VERSION_CHECK": "1",
            **({"PIP_CERT": certificates} if (certificates := pip_setting("cert")) else {}),
            "npm_config_registry": self.npm,
            "npm_config_userconfig": str(self.home / "npmrc"),
            "npm_config_cache": str(self.home / "npm-cache"),
            "npm_config_audit": "false",
            "npm_config_update_notifier": "false",
        }

    def npm_login(self) -> str:
        user = json.dumps({"name": "owner", "password": "a password"}).encode()
        url, headers = f"{self.npm}-/user/org.couchdb.user:owner", {"Content-Type": "application/json"}
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(urllib.request.Request(url, user, headers, method="PUT")) as response:
            return str(json.load(response)["token"])


def install_node_programs(folder: Path) -> None:
    cache.command(["npm", "install", "--prefix", folder, "--ignore-scripts", "--no-audit", *NODE_PROGRAMS], tries=3)


def launcher(path: Path, script: str) -> None:
    """Writes a program that passes its arguments to the script's last command."""
    path.parent.mkdir(exist_ok=True)
    path.write_text(f'#!/bin/sh\n{script} "$@"\n')
    path.chmod(0o755)


def upstreams() -> dict[str, str]:
    """Returns the registries that this machine is configured to use."""
    maven, settings = "https://repo.maven.apache.org/maven2", Path.home() / ".m2" / "settings.xml"
    for mirror in ElementTree.parse(settings).findall(".//{*}mirror") if settings.exists() else []:
        if {"*", "external:*", "central"} & set(mirror.findtext("{*}mirrorOf", "").split(",")):
            maven = mirror.findtext("{*}url", maven)
    go = re.split("[,|]", cache.command(["go", "env", "GOPROXY"]).strip())[0]
    return {
        "pypi": pip_setting("index-url") or "https://pypi.org/simple",
        "go": go if go.startswith("http") else "https://proxy.golang.org",
        "maven": maven,
    }


def pip_setting(name: str) -> str:
    listed = dict(re.findall(r"(?m)^(\S+)='(.*)'$", cache.command([*cache.pip(), "config", "list"])))
    return next(filter(None, (listed.get(f"{section}.{name}") for section in (":env:", "install", "global"))), "")
