"""The report of a failed `ottla run` shows the facts behind ten mistakes that fail no request.

compat-tests/diagnoses/silent_mistakes.py makes each with librdkafka. The full size repeats all cases on three nodes.
"""

from compat.runner import Suite

COMMAND = Suite("the report of a failed `ottla run` shows what happened to the records", jobs=4)
