# The contents of the node that a release copies in copied.rs.
schemas:
  - {subject: item, id: 11, version: 2, schema: {type: record, name: Item, fields: [{name: name, type: string}]}}
  - {subject: orders-value, id: 20, version: 1, deleted: true, schema: '"int"'}
  - subject: orders-value
    id: 21
    version: 3
    guid: 01020304-0506-0708-090a-0b0c0d0e0f10
    compatibility: FULL
    metadata: {properties: {owner: ann}}
    rule_set: {domainRules: [{name: named, kind: CONDITION, mode: WRITE, type: CEL, expr: "true"}]}
    references: [{name: Item, subject: item, version: 2}]
    schema: {type: record, name: Order, fields: [{name: item, type: Item}]}
  - {subject: users-key, id: 30, type: JSON, schema: {type: string}}
  - {subject: users-value, id: 31, type: PROTOBUF, schema: 'syntax = "proto3"; message User { string name = 1; }'}
topics:
  - name: orders
    partitions: 2
    config: {retention.ms: -1}
    keep_offsets: true
    offsets: [{partition: 0, start: 100, end: 205}, {partition: 1, start: 7, end: 7}]
    records:
      - partition: 0
        offset: 101
        timestamp: 1700000000001
        key: a
        value: {item: {name: lamp}}
        headers: [{key: text, value: v}, {key: binary, value_base64: /w==}]
      - {partition: 0, offset: 150, timestamp: -1, key_base64: /wA=, value: null}
      # This value does not match the topic's schema.
      - {partition: 0, offset: 203, timestamp: 1700000000003, value_base64: cGxhaW4=}
  - name: users
    config: {cleanup.policy: compact, message.timestamp.type: LogAppendTime}
    keep_offsets: true
    records:
      - {partition: 0, offset: 5, timestamp: 1700000000005, timestamp_type: LogAppendTime, key: ann, value: {name: Ann}}
groups:
  - name: billing
    offsets: [{topic: orders, partition: 0, offset: 150, metadata: kept}]
