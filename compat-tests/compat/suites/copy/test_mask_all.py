"""With `--mask-all`, a seed has only what `--keep` names, and stock clients still read it."""

import base64
import json
import os

from confluent_kafka import TopicPartition

from compat.harness import same
from compat.support.reader import TIMEOUT, Client

from .orders import NAMES, ORDERS, decoded
from .test_mask_topics import EMAIL, PLAINTEXT, OwnSource, says

CARD = 4000123412340977


def readable(copy, secrets):
    """Returns the secrets that are in the output or a file, also after undoing the records' base64 and escapes."""
    contents = [copy.log.read_bytes(), *copy.files().values()]
    lines = [line for name, it in copy.files().items() if name.endswith(".jsonl") for line in it.splitlines()]
    for record in map(json.loads, lines):
        for part in [record, *record.get("headers", [])]:
            contents += [base64.b64decode(it) if "_base64" in name else str(it).encode() for name, it in part.items()]
    return [secret for secret in secrets if any(secret in content for content in contents)]


def test_all_formats_decode_and_join(stage):
    line = f"--topic orders-.*|customers|keyed|undecodable --mask-all --mask name --keep count {stage.with_registry}"
    copy = stage.copy(f"{line} --keep-names city")
    broker = stage.load(copy)
    same(readable(copy, [text.encode() for text in (*NAMES, "lamp", "Prague")]), [])
    client = Client(broker.bootstrap)
    *customers, tombstone = client.records("customers")
    names = [json.loads(record.value)["name"] for record in customers]
    assert names[0] == names[2] != names[1] and tombstone.value is None, (names, tombstone)
    (keyed,) = client.records("keyed")
    same((keyed.key, keyed.headers[0]), (names[0].encode(), ("user", names[0].encode())))
    found = decoded(broker.registry.url, client.records("orders-.*"))
    wanted = [it | {"item": found[0]["item"], "customer": {"name": names[n]}} for n, it in enumerate(ORDERS)]
    same(found, wanted * 3)


def test_no_original_value_is_in_the_seed(stage):
    texts = ["Annabel", "Bert Example", EMAIL, "+1 202-555-0100", "1984-02-03", "my-bookmark", str(CARD)]
    name, full_name, email, phone, born, bookmark, _ = texts
    binaries = [b"\xff\xd8photo", b"\x89forged", CARD.to_bytes(8)]
    photo, forged, card = binaries
    user = {"plan": "basic", "email": email, "seen": {full_name: born}, "raw": json.dumps({"card": CARD})}
    headers = [("to", email), ("to", photo), ("to", None), ("__value_schema_id", forged), ("source", "shop")]
    source = OwnSource(
        stage,
        {
            "users": [{"key": card, "value": json.dumps(user), "headers": headers}, {"key": card}],
            "renamed": [{"key": name, "value": json.dumps({"plan": "basic", "email_address": email})}],
            "others": [{"value": it} for it in (f"<a>{name}</a>", json.dumps([phone]), photo, (1).to_bytes(5) + photo)],
        },
    )
    with source.consumer("mailer") as consumer:
        consumer.commit(offsets=[TopicPartition("users", 0, 1, bookmark)], asynchronous=False)
    secrets = [*(text.encode() for text in texts), *binaries]
    unmasked = stage.copy("--topic .* --group mailer --allow-missing schemas:others", PLAINTEXT, source.bootstrap)
    same(readable(unmasked.succeeds(), secrets), secrets)

    keeps = "--keep plan --keep @header.source --keep plna --keep-names email seen"
    copy = source.copy(f"--group mailer --mask-all --mask raw.card {keeps} --allow-missing schemas:others")
    says(copy, "Kept: @header.source, plan ", "Also readable: ", "without known fields in topic others")
    same(readable(copy, secrets), [])
    assert copy.output.splitlines()[-1].startswith("--keep plna matched nothing."), copy.output
    client = Client(stage.load(copy).bootstrap)
    record, tombstone = client.records("users")
    value = json.loads(record.value)
    same((value["plan"], record.headers[2], record.headers[4]), ("basic", ("to", None), ("source", b"shop")))
    same(
        (int.from_bytes(record.key), tombstone.key, tombstone.value),
        (json.loads(value["raw"])["card"], record.key, None),
    )
    same(client.records("users", "mailer"), [tombstone])


def test_a_kept_name_is_one_field_at_the_root(stage):
    value = json.dumps({"name": "order_placed", "customer": {"name": NAMES[0]}})
    source = OwnSource(stage, {"events": [{"value": value}]})
    texts = [b"order_placed", NAMES[0].encode()]
    copies = [source.copy(f"--mask-all --keep {it} --keep-names").succeeds() for it in ("name", "customer.name")]
    same([readable(copy, texts) for copy in copies], [[it] for it in texts])


def test_frequent_names_are_proposed_and_only_the_accepted_ones_stay(stage):
    team = ["Ann Lee", "Bob Ray"]
    records = [{"week": n, "hours": dict.fromkeys([*team, f"guest.{n}"], 8)} for n in range(3000)]
    # Only the newest records have this field.
    records[-100:] = [it | {"due": 1} for it in records[-100:]]
    source = OwnSource(stage, {"shifts": [{"value": json.dumps(it)} for it in records]})
    same(source.proposal("--mask-all"), "--keep-names 'Ann Lee' 'Bob Ray' due hours week")
    same(source.proposal("--mask hours"), "--keep-names 'Ann Lee' 'Bob Ray'")
    for line in ("--mask-all --keep-names due hours --keep-names week", "--mask hours --keep-names"):
        copy = source.copy(line)
        says(copy, "In topic shifts, names in JSON were masked")
        same(copy.containing(*team, "guest."), [])
        same(
            [list(json.loads(it.value)) for it in Client(stage.load(copy).bootstrap).records("shifts")],
            [list(it) for it in records],
        )


def test_the_proposed_option_can_be_pasted(stage):
    names = ["--to", "it's", "$(id); a,b", "back\\slash", "jméno"]
    source = OwnSource(stage, {"t": [{"value": json.dumps(dict.fromkeys([*names, "a\x1b[2J"], 0))}]})
    (record,) = Client(stage.load(source.copy("--mask-all", source.proposal("--mask-all"))).bootstrap).records("t")
    *kept, masked = json.loads(record.value)
    same((kept, len(masked)), (names, 24))


def test_a_key_that_repeats_a_masked_name_fails_only_after_the_proposal(stage):
    value = json.dumps({"roles": {"customer": 0}})
    source = OwnSource(stage, {"t": [{"key": f"customer-{n}", "value": value} for n in range(10)]})
    source.copy("--mask roles", source.proposal("--mask roles")).succeeds()
    source.copy("--mask roles --keep-names").fails("offset 0 of t-0", "the key would reveal")

    records = [{"key": f"user.{n}", "value": json.dumps({"roles": {f"user.{n}": 0}})} for n in range(10)]
    same(OwnSource(stage, {"t": records}).copy("--mask roles").fails("offset 0 of t-0", "would reveal").files(), {})


def test_the_number_of_cores_does_not_change_the_copy(stage):
    records = [
        {"key": f"user{n}@mail.test", "value": json.dumps({"n": n, "to": f"{n}@mail.test"})} for n in range(20_000)
    ]
    source, cores = OwnSource(stage, {"mails": records}), os.sched_getaffinity(0)
    on_all = source.copy("--mask-all --mask to --keep-names n").succeeds()
    # The command inherits this thread's cores.
    os.sched_setaffinity(0, {min(cores)})
    try:
        on_one = source.copy("--mask-all --mask to --keep-names n")
    finally:
        os.sched_setaffinity(0, cores)
    assert on_one.succeeds().files() == on_all.files()


def test_the_search_covers_only_named_masks(stage):
    source = OwnSource(stage, {"users": [{"value": json.dumps({"email": EMAIL, "note": f"Write to {EMAIL}"})}]})
    source.copy("--mask-all --mask email --keep-names note").succeeds()
    source.copy("--mask-all --keep note --mask email").fails("in field note of 1 record")
    for line in ("--mask-all --fail-if-readable", "--mask email --keep note", "--keep-names note"):
        same(source.copy(line).process.wait(TIMEOUT.seconds), 2)


def test_keys_that_would_merge_are_an_error(stage):
    source = OwnSource(stage, {"t": [{"key": json.dumps({"id": 7, "paid": it})} for it in (True, False)]})
    same(source.copy("--mask-all").fails("offset 1 of t-0", "Add --keep").files(), {})
    copy = source.copy("--mask-all --keep @key.paid --keep-names id")
    same(len({it.key for it in Client(stage.load(copy).bootstrap).records("t")}), 2)
