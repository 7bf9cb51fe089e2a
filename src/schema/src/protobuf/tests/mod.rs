//! Tests through `Language`. The suite `protobuf-oracle` compares with protoc and Python's runtime.

mod compatibility;
mod confluent;
mod forms;
mod java;
mod limits;
mod records;

use super::Schema;
use crate::Language;

/// A schema that uses every kind of proto2 declaration.
const PROTO2: &str = r#"syntax = "proto2";
package shop.v1;

import "google/protobuf/descriptor.proto";
import public "confluent/meta.proto";

option java_package = "com.shop";

message Order {
  reserved 20 to 29;
  reserved "old";

  option (confluent.message_meta) = {
    doc: "größe \"x\"",
    tags: [
      "a",
      "b"
    ]
  };

  required int64 id = 1 [(weight) = -1.5];
  optional bytes mark = 2 [
    default = "\000a\377",
    deprecated = true
  ];
  optional double rate = 3 [default = 1e300];
  optional State state = 4 [default = DONE];
  message Line {}
  map<string, Line> lines = 5;
  repeated group Part = 6 {
    optional sint32 size = 1 [json_name = "SIZE"];
  }

  oneof payer {
    string card = 7;
    Order parent = 8;
  }

  extensions 90 [verification = UNVERIFIED];
  extensions 100 to max;

  message Note {}
}
enum State {
  reserved -5 to -3;
  option allow_alias = true;
  OPEN = 1;
  DONE = 0 [deprecated = true];
  OVER = 0;
}

extend Order {
  optional string gift = 100;
}
extend google.protobuf.FieldOptions {
  optional float weight = 50000;
}

service Shop {
  rpc Place(stream Order) returns (Order.Note) {
    option idempotency_level = IDEMPOTENT;
  }
}
"#;

const PROTO3: &str = r#"syntax = "proto3";

import "google/protobuf/any.proto";
import "google/protobuf/struct.proto";

message Event {
  optional int32 count = 1;
  repeated fixed64 marks = 2;
  map<int32, Event> children = 3;
  google.protobuf.Any any = 4;
  google.protobuf.Value value = 5;
}
"#;

fn parsed(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap_or_else(|why| panic!("{why}\n{text}"))
}

fn proto3(declarations: &str) -> Schema {
    parsed(&format!("syntax = \"proto3\"; {declarations}"))
}

fn serialized(schema: &Schema) -> String {
    schema.formatted("serialized").unwrap()
}

#[track_caller]
fn assert_rejected(text: &str, expected: &str) {
    let why = Schema::parse(text, &[]).map(|_| ()).expect_err(expected).0;
    assert!(why.contains(expected) && why.len() < 1500, "{why:.2000}");
}
