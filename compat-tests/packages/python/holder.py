"""Holds a broker: see compat/holders.py."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import ottla

settings, nodes = dict(zip(sys.argv[1::2], sys.argv[2::2])), os.environ.get("NODES")
options = {"as_version": os.environ.get("AS_VERSION"), "schema_registry": "SCHEMA_REGISTRY" in os.environ}
options["strict"] = {"true": True, "false": False}.get(os.environ.get("STRICT"))
with ThreadPoolExecutor() as thread:
    broker = thread.submit(lambda: ottla.Cluster(int(nodes), settings, **options) if nodes else ottla.Broker(settings, **options)).result()
print(broker.bootstrap_servers, flush=True)
while (line := input()) != "end":
    action, *node = line.replace("clear", "clear_faults").split()
    try:
        print(broker.schema_registry_url if action == "registry" else getattr(broker, action)(*map(int, node)) or "")
    except RuntimeError as error:
        print(f"error: {error}")
    print("idle", flush=True)
