"""Each common mistake, made with Java, librdkafka, franz-go and KafkaJS, gets its diagnosis and no other.

A correct program gets none. Each case has a broker of its own.
In the gate, the libraries take turns: each scenario runs once per group protocol, unless it is marked `every_library`.
"""

from compat.runner import Suite

# Cases spend most of their time waiting, so many can run at once.
COMMAND = Suite("common mistakes, made with stock clients, get their diagnoses", jobs=8)
