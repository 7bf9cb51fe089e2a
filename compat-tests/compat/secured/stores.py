"""A certificate authority, and keys and stores of a broker and of clients. They are made into the cache, and never committed.

    made = stores.usual()
    made.of_broker()                  ssl.* of a node; with a prefix such as "listener.name.a." those of one listener
    made.of_client(), made.of_client("alice")    ssl.* of a Java client without and with a certificate
    made.folder / "ca.crt"            NAME.key, NAME.crt and NAME.p12 are there for each name
"""

from dataclasses import dataclass
from pathlib import Path

from .. import cache, jdk

PASSWORD = "store-secret-7Qx"
CLIENTS = ("admin", "alice", "mallory")
KEYS = {"rsa": ["RSA", "-pkeyopt", "rsa_keygen_bits:2048"], "ec": ["EC", "-pkeyopt", "ec_paramgen_curve:P-256"],
        "ec384": ["EC", "-pkeyopt", "ec_paramgen_curve:P-384"], "ed25519": ["ED25519"]}
AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n"
LEAF = "basicConstraints=CA:FALSE\nextendedKeyUsage=serverAuth,clientAuth\n"
LOOPBACK = LEAF + "subjectAltName=DNS:localhost,IP:127.0.0.1\n"
DAYS = "3650"
# Every run of a tool opens the trust store, and deriving its keys with keytool's 10,000 iterations would be most of the run.
# variants.py has trust stores with the default.
FEW_ITERATIONS = [f"-J-Dkeystore.pkcs12.{use}IterationCount=2" for use in ("certPbe", "mac")]


@dataclass(frozen=True)
class Stores:
    folder: Path

    def openssl(self, *words: str) -> None:
        cache.command(["openssl", *words], cwd=self.folder)

    def keytool(self, *words: str, program: Path | str = "keytool") -> None:
        cache.command([program, *(f"-J{flag}" for flag in jdk.FLAGS), *words, "-noprompt", "-storepass", PASSWORD],
                      cwd=self.folder)

    def request(self, name: str, subject: str, key: str = "ec") -> None:
        self.openssl("genpkey", "-algorithm", *KEYS[key], "-out", f"{name}.key")
        self.openssl("req", "-new", "-utf8", "-multivalue-rdn", "-key", f"{name}.key", "-subj", subject, "-out", f"{name}.csr")

    def sign(self, name: str, issuer: str | None = "ca", extensions: str = LEAF) -> None:
        """NAME.crt from NAME.csr. Without an issuer it is self-signed."""
        signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key", "-CAcreateserial"] if issuer else ["-signkey", f"{name}.key"]
        (self.folder / f"{name}.ext").write_text(extensions)
        self.openssl("x509", "-req", "-in", f"{name}.csr", *signer, "-days", DAYS, "-out", f"{name}.crt",
                     *(["-extfile", f"{name}.ext"] if extensions else []))

    def issue(self, name: str, subject: str, issuer: str | None = "ca", extensions: str = LEAF, key: str = "ec") -> None:
        """NAME.key, NAME.crt and NAME.p12."""
        self.request(name, subject, key)
        self.sign(name, issuer, extensions)
        self.openssl("pkcs12", "-export", "-inkey", f"{name}.key", "-in", f"{name}.crt", "-name", name,
                     *(["-certfile", f"{issuer}.crt"] if issuer else []), "-passout", f"pass:{PASSWORD}", "-out", f"{name}.p12")

    def text(self, *files: str) -> str:
        return "".join((self.folder / file).read_text() for file in files)

    def store(self, role: str, file: str) -> dict[str, str]:
        """The settings of a `keystore` or a `truststore`, by the ending of its name."""
        kind = {".p12": "PKCS12", ".jks": "JKS", ".pem": "PEM", ".crt": "PEM"}[Path(file).suffix]
        settings = {f"ssl.{role}.type": kind, f"ssl.{role}.location": str(self.folder / file)}
        return settings if kind == "PEM" else {**settings, f"ssl.{role}.password": PASSWORD}

    def of_client(self, name: str | None = None) -> dict[str, str]:
        return {**self.store("truststore", "trust.p12"), **(self.store("keystore", f"{name}.p12") if name else {})}

    def of_broker(self, prefix: str = "") -> dict[str, str]:
        return {prefix + key: value for key, value in self.of_client("broker").items()}


def usual() -> Stores:
    """The broker is CN=broker on localhost and 127.0.0.1, with RSA; the clients are CN=NAME, with P-256."""
    def make(folder: Path) -> None:
        made = Stores(folder)
        made.issue("ca", "/CN=Test CA", None, AUTHORITY, "rsa")
        made.issue("broker", "/CN=broker", extensions=LOOPBACK, key="rsa")
        for name in CLIENTS:
            made.issue(name, f"/CN={name}")
        made.keytool(*FEW_ITERATIONS, "-importcert", "-alias", "ca", "-file", "ca.crt", "-keystore", "trust.p12", "-storetype", "PKCS12")

    return Stores(cache.ensure("stores", [Path(__file__)], make))
