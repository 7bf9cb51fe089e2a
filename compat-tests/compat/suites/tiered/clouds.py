"""Tests that one node uploads, reads and deletes segments in Azure Storage and Google Cloud Storage."""

import json
import shutil

from compat.harness import OTTLA
from compat.runner import CannotRun, Case

from . import minio
from .azurite import Azurite
from .minio import Minio
from .server import BUCKET, PREFIX
from .stage import MIB, TIERED, TieredCluster, metadata_topic
from .stores import URL, Settings, Store


class XmlApi(Minio):
    """MinIO with a public bucket substitutes for Google's S3-compatible XML API. Tokens are not tested.

    The emulator fake-gcs-server rejects uploads through that API.
    """

    def make_bucket(self) -> int:
        super().make_bucket()
        resources = [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]
        everybody = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": resources}
        return self.signed("PUT", {"policy": ""}, json.dumps({"Version": "2012-10-17", "Statement": [everybody]}))[0]

    def settings(self) -> Settings:
        # With this account `object_store` does not request a token.
        account = {"disable_oauth": True, "client_email": "", "private_key": "", "private_key_id": ""}
        return {
            URL: f"gs://{BUCKET}/{PREFIX}",
            "rsm.config.storage.gcs.endpoint.url": f"http://{self.address}",
            "rsm.config.storage.gcs.credentials.json": json.dumps(account),
        }


def azure(case: Case) -> None:
    if not shutil.which("npm"):
        raise CannotRun("there is no npm to install Azurite with")
    use(case, case.enter(Azurite(case.directory())))


def gcs(case: Case) -> None:
    if not minio.program():
        raise CannotRun(minio.MISSING)
    use(case, case.enter(XmlApi(case.directory())))


def use(case: Case, store: Store) -> None:
    with TieredCluster(case, store, [OTTLA], metadata_topic(1)) as stage:
        # The segment size of each topic in MiB. The large segments need multipart uploads.
        topics = {"small": 1, "large": 10}
        for topic, mib in topics.items():
            stage.create(topic, stage.nodes, {**TIERED, "segment.bytes": mib * MIB})
            stage.write(topic, mib + 3)
            stage.tiered(topic)
            stage.read(f"{topic} segments", topic)
        stage.store_is_as_recorded("with both")
        for topic in topics:
            stage.delete(topic)
        stage.expect("deleted topics leave no object", lambda: not store.objects(), store.objects)
        warnings = stage.nodes[0].store_warnings()
        case.check("no remote storage warning is logged", not warnings, warnings[:3])
