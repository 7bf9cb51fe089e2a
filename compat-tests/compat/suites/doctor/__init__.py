"""`ottla doctor` on running nodes: its findings and exit codes for real faults, on Ottla and once on Apache Kafka.

Ottla's console tools are the clients. The rules' borderline cases are unit tests in src/commands/src/doctor/rules.

The suite also checks that the command creates nothing in the cluster.
"""

from compat.runner import Suite

# The cases mostly wait for the doctor's interval.
COMMAND = Suite("`ottla doctor`: its findings and exit codes for real faults, once on Apache Kafka", jobs=3)
