# The suite writes many.jsonl, which has one record more than a response may have.
schema_registry: true
schemas:
  - subject: payments-value
    schema:
      type: record
      name: Payment
      fields:
        - {name: id, type: long}
        - {name: amount, type: {type: bytes, logicalType: decimal, precision: 30, scale: 2}}
topics:
  - {name: payments}
  - {name: seeded, records: [{value: old}]}
  - {name: many, records_file: many.jsonl}
  - {name: wide, partitions: 3}
