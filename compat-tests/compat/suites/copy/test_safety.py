"""A copy is private, has no credentials, and is either complete or cannot be loaded."""

import signal
import ssl
import stat
from dataclasses import replace
from functools import partial

from confluent_kafka import Producer

from compat.harness import same
from compat.suites.schema_registry.stage import avro
from compat.suites.schema_registry.test_security import basic, certificates, secured
from compat.support.reader import TIMEOUT, Client

from .orders import decoded
from .source import PASSWORD, SETTINGS, write
from .stage import login


def test_files_are_private_and_have_no_password(stage):
    copy = stage.copy(f"--topic events|orders-.* --group billing {stage.with_registry}").succeeds()
    for path in [copy.directory, *copy.directory.rglob("*")]:
        same((path, stat.filemode(path.stat().st_mode)), (path, "drwx------" if path.is_dir() else "-rw-------"))
    same(copy.containing(PASSWORD), [])


def test_a_user_who_may_write_changes_nothing(stage):
    before = stage.source.state()
    stage.copy(f"--topic events|orders-.* --group billing {stage.with_registry}", login("admin")).succeeds()
    stage.copy("--topic absent", login("admin")).fails("absent")
    same(stage.source.state(), before)


def interrupt(number, stage):
    # At this rate the topic takes 100 seconds, which is longer than the case can run.
    copy = stage.copy("--topic bulk --rate 100K")
    TIMEOUT.until("the first records", lambda: copy.process.poll() is not None or copy.containing("x" * 100))
    assert copy.process.poll() is None, copy.output
    copy.process.send_signal(number)
    assert copy.process.wait(TIMEOUT.seconds) != 0 and not copy.seed.exists(), copy.output
    for path in [copy.seed, *(copy.directory / name for name in copy.files())]:
        broker = stage.plain("--seed", str(path)).launch()
        broker.timeout = TIMEOUT
        assert broker.ended() != 0 and path.name in broker.log(), broker.log()


test_a_kill_leaves_nothing_loadable = partial(interrupt, signal.SIGKILL)
test_a_termination_leaves_nothing_loadable = partial(interrupt, signal.SIGTERM)


def test_existing_files_are_not_overwritten(stage):
    directory = stage.directory()
    (directory / "notes").write_text("mine")
    same(stage.copy("--topic events", to=directory).fails(directory.name, "empty").files(), {"notes": b"mine"})


def names_permission(user, permission, resource, stage):
    stage.copy("--topic events --group billing", login(user)).fails(rf"\b{permission}\b", resource)


test_missing_read_permission = partial(names_permission, "noread", "READ", "events")
test_missing_describe_permission = partial(names_permission, "nobody", "DESCRIBE", "events")
test_missing_group_permission = partial(names_permission, "nogroups", "DESCRIBE", "billing")


def test_a_wrong_password_is_reported_but_not_printed(stage):
    copy = stage.copy("--topic events", login("reader", "a-mistyped-password")).fails("(?i)authentication")
    same(copy.containing("a-mistyped-password"), [])


def test_tls_and_registry_credentials_with_ottla_as_the_source(stage):
    folder, stores = certificates(stage)
    sasl = {name: value for name, value in SETTINGS.items() if "sasl" in name}
    node, address = secured(stage, "SASL_SSL", stores | sasl)
    registry = replace(node.registry, tls=ssl.create_default_context(cafile=folder / "ca.pem"))
    id = basic(registry, "admin", PASSWORD).register("orders-value", avro(item="string"))
    node.tool("kafka-topics --create --topic orders")
    source = Client(node.bootstrap)
    write(Producer(source.settings), "orders", [{"value": id.to_bytes(5) + b"\x08lamp"}])

    untrusting = login("admin") | {"security.protocol": "SASL_SSL"}
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": folder / "ca.pem"}
    config = untrusting | trust | {f"schema.registry.{name}": value for name, value in trust.items()}
    user = {"basic.auth.credentials.source": "USER_INFO", "basic.auth.user.info": f"admin:{PASSWORD}"}
    for url, credentials in ((registry.url, user), (registry.url.replace("//", f"//admin:{PASSWORD}@"), {})):
        copy = stage.copy(f"--topic orders --schema-registry {url}", config | credentials, address)
        broker = stage.load(copy)
        records = Client(broker.bootstrap).records("orders")
        same(records, source.records("orders"))
        same(decoded(broker.registry.url, records), [{"item": "lamp"}])
        same(copy.containing(PASSWORD), [])
    stage.copy(f"--topic orders --schema-registry {registry.url}", config, address).fails("basic.auth.user.info")
    stage.copy("--topic orders", untrusting, address).fails("(?i)certificate|handshake")
