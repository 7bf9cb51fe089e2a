"""MIT's KDC on loopback, with its files in one directory. Nothing is installed, and no name is looked up in DNS.

with Realm(directory) as realm:
    keytab = realm.add("kafka/localhost")
    cache = realm.kinit("app", realm.add("app"))
    subprocess.run(["kcat", ...], env=realm.variables(cache))
"""

import contextlib
import functools
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from compat import cache, nodes
from compat.waiting import until
from tooling import helm
from tooling.programs import unpacked

PACKAGES = ["krb5-kdc", "krb5-admin-server", "krb5-user", "libsasl2-modules-gssapi-mit"]
AES = {
    17: "aes128-cts-hmac-sha1-96",
    18: "aes256-cts-hmac-sha1-96",
    19: "aes128-cts-hmac-sha256-128",
    20: "aes256-cts-hmac-sha384-192",
}
NAME = "EXAMPLE.TEST"


@functools.cache
def programs() -> Path:
    """Fetches MIT Kerberos into the cache, and returns the folder with its bin, sbin and lib."""
    if shutil.which("apt-get"):
        return unpacked("krb5", PACKAGES) / "usr"
    return helm.from_conda_forge("krb5", "krb5", "cyrus-sasl").parent


@functools.cache
def libraries() -> Path:
    (plugins,) = programs().glob("lib/**/sasl2")
    return plugins.parent


class Realm:
    """A realm whose KDC runs during a `with` block. `config` is the krb5.conf for its clients."""

    def __init__(self, directory: Path, name: str = NAME) -> None:
        self.name = name
        self.directory = directory / name.lower()
        self.directory.mkdir()
        self.config = self.directory / "krb5.conf"
        self.log = self.directory / "kdc.log"
        (self.port,) = nodes.free_ports(1)
        self.known = [self]
        self.process: subprocess.Popen[bytes] | None = None
        self.write_config(self.config)
        (self.directory / "kdc.conf").write_text(
            f"[kdcdefaults]\n kdc_listen = 127.0.0.1:{self.port}\n kdc_tcp_listen = 127.0.0.1:{self.port}\n"
            f"[dbmodules]\n db_module_dir = {libraries()}/krb5/plugins/kdb\n"
            f"[realms]\n {name} = {{\n  database_name = {self.directory}/principals\n"
            f"  key_stash_file = {self.directory}/stash\n  max_life = 24h\n  max_renewable_life = 7d\n"
            f"  supported_enctypes = {' '.join(f'{kind}:normal' for kind in reversed(AES.values()))}\n }}\n"
            f"[libdefaults]\n allow_rc4 = true\n allow_des3 = true\n"
            f"[logging]\n default = FILE:{self.log}\n"
        )
        self.run("kdb5_util", "create", "-s", "-P", "only for this test")

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def write_config(self, path: Path, **libdefaults: str) -> Path:
        """Writes a krb5.conf with this realm as the default, which also lists the KDCs of realms linked by trust."""
        settings = {
            "default_realm": self.name,
            **dict.fromkeys(("dns_lookup_kdc", "dns_lookup_realm", "dns_uri_lookup"), "false"),
            **dict.fromkeys(("dns_canonicalize_hostname", "rdns"), "false"),
            "qualify_shortname": '""',
            "udp_preference_limit": "1",
            **libdefaults,
        }
        lines = ["[libdefaults]", *(f" {key} = {value}" for key, value in settings.items()), "[realms]"]
        lines += [f" {realm.name} = {{\n  kdc = 127.0.0.1:{realm.port}\n }}" for realm in self.known]
        lines += ["[domain_realm]", f" localhost = {self.known[-1].name}", ""]
        path.write_text("\n".join(lines))
        return path

    def variables(self, ticket_cache: Path | None = None) -> dict[str, str]:
        """The whole environment of MIT's programs, and of kcat."""
        return {
            "PATH": f"{programs()}/sbin:{programs()}/bin:{os.environ['PATH']}",
            "LD_LIBRARY_PATH": f"{libraries()}:{programs().parent}/lib/{libraries().name}",
            "SASL_PATH": f"{libraries()}/sasl2",
            # These programs resolve the host's name, which may be missing from /etc/hosts. This option stops glibc from
            # querying DNS.
            "RES_OPTIONS": "attempts:0",
            "KRB5_CONFIG": str(self.config),
            "KRB5CCNAME": f"FILE:{ticket_cache or self.directory / 'no-cache'}",
        }

    def kdc_variables(self) -> dict[str, str]:
        return self.variables() | {"KRB5_KDC_PROFILE": str(self.directory / "kdc.conf")}

    def run(self, *words: str | Path) -> str:
        return cache.command(words, env=self.kdc_variables(), timeout=120)

    def admin(self, *words: str | Path) -> str:
        """Runs a kadmin command and returns its output."""
        return self.run("kadmin.local", "-p", "suite", *words)

    def start(self) -> None:
        with open(self.log, "ab") as log:
            self.process = process = subprocess.Popen(
                ["krb5kdc", "-n"], env=self.kdc_variables(), stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

        def listens() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"the KDC ended with code {process.returncode}:\n{self.log.read_text()[-2000:]}")
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        until("the KDC listens", listens)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    @contextlib.contextmanager
    def down(self) -> Iterator[None]:
        self.stop()
        try:
            yield
        finally:
            self.start()

    def add(self, principal: str, *options: str, only: str | None = None, keytab: Path | None = None) -> Path:
        """Creates a principal and returns its keytab. With `only`, its key and its session keys are of that type."""
        keytab = keytab or self.directory / f"{principal.replace('/', '_')}.keytab"
        types = ["-e", f"{only}:normal"] if only else []
        self.admin("addprinc", "-randkey", "+requires_preauth", *types, *options, principal)
        self.admin("ktadd", "-k", keytab, "-norandkey", principal)
        if only:
            self.admin("setstr", principal, "session_enctypes", only)
        return keytab

    def rotate(self, principal: str, keytab: Path, *kinds: str) -> None:
        """Gives the principal new keys, and adds them to the keytab."""
        types = ["-e", ",".join(f"{kind}:normal" for kind in kinds)] if kinds else []
        self.admin("ktadd", "-k", keytab, *types, principal)

    def kinit(self, principal: str, keytab: Path, *options: str) -> Path:
        """A new ticket cache with the principal's ticket-granting ticket."""
        ticket_cache = self.directory / f"cache-{len(list(self.directory.glob('cache-*')))}"
        self.run("kinit", "-c", f"FILE:{ticket_cache}", "-kt", keytab, *options, principal)
        return ticket_cache

    def trust(self, other: Realm) -> None:
        """Lets the other realm's users get tickets for this realm's services."""
        for realm in (self, other):
            realm.admin("addprinc", "-pw", "the key between the realms", f"krbtgt/{self.name}@{other.name}")
        # `write_config` maps localhost to the last realm in the list, so the services' realm must come last.
        self.known = other.known = [other, self]
        for realm in self.known:
            realm.write_config(realm.config)
