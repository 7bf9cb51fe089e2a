// What the node answers under /api/ and /control/, and what the modules hand each other. Only tsc reads this file.

type Child = Node | string | number | null | undefined | false | Child[];

/** What a view gets. Its signal ends when the user leaves the view. */
interface Scope { node: NodeInfo; query: URLSearchParams; signal: AbortSignal }

interface Column<Row> {
  title: string;
  cell: (row: Row) => Child;
  /** `number` is set flush right, `wide` takes the width that is left, `tight` no more than it needs.
   * `prose` is wide enough for sentences. */
  kind?: "number" | "wide" | "tight" | "prose";
  /** What the rows are sorted by, if not by the cell's text. */
  by?: (row: Row) => string | number | bigint | null;
  /** In a list that the node cuts into pages: the field of a row by which it sorts. */
  field?: string;
}
type Slice = [start: number, end: number];

interface NodeInfo {
  node_id: number; cluster_id: string; version: string; kafka_version: string; user: string | null; controls: boolean;
  writes: boolean; may_create_topics: boolean; schemas: boolean; now_ms: number; ahead_ms: number; apis: string[];
  errors: string[];
}
interface Broker { id: number; endpoints: string[]; rack: string | null; fenced: boolean; leaders: number;
  replicas: number }
interface Damage { total: number; replicas: DamagedReplica[]; repairs: number }
interface DamagedReplica {
  topic: string; partition: number; lost: number; ranges: [first: number, last: number][]; more_ranges: number;
  peer: number | null;
}
type DiskFault = "offline" | "hung" | "full";
/** `topics` counts those that the user may describe, of which `largest` are the first. */
interface Directory {
  path: string; fault: DiskFault | null; total: number | null; usable: number | null; size: number | null;
  topics: number; largest: { name: string; size: number; replicas: number }[];
}
type Condition = "offline" | "below_min_isr" | "under_replicated";
/** `stale` says why the node's metadata may be out of date. `restricted` brokers hide things from the node's user. */
interface Health {
  stale: string | null; has_controller: boolean; down: number[]; unreached: number[]; restricted: number[];
  partitions: Record<Condition, number>; disks: { broker: number; fault: DiskFault; paths: string[] }[];
  failed_coordinators: number; corrupt: number; offline_replicas: { broker: number; count: number }[];
}
/** The offline replicas of running brokers. No other replica serves the partitions in `unavailable`. */
interface OfflineReplicas {
  total: number; rows: { broker: number; topic: string; partitions: number[]; unavailable: number[] }[];
}
/** What a list of groups or transactions is missing. */
interface Missing { unreached: number[]; no_coordinator: boolean; unread: number }
interface Subject { topics: string[]; groups: string[]; transactional_ids: string[]; more?: boolean }
interface Diagnosis {
  id: string; subject: Subject; count: number; time_ms: number; evidence: string; advice: string; text: string;
}
interface TopicActivity {
  topic: string; state: "exists" | "deleted" | "missing"; written: number; unread: number; aborted: number;
  notes: string[]; writers: { text: string }[]; readers: { text: string }[]; groups: { text: string }[];
}
interface Connection {
  node: number; listener: string; address: string; client_id: string | null; software: string | null;
  user: string | null; connected_ms: number;
}
interface Acl {
  principal: string; permission: string; operation: string; type: string; name: string; pattern: string; host: string;
}
interface TopicRow {
  name: string; internal: boolean; partitions: number; replication_factor: number;
  conditions: Record<Condition, number>; offline_replicas: number; records: number | null; size: number | null;
}
/** `without_log` counts the partitions of which no running broker has a log. */
interface DeletedTopic {
  name: string; id: string; partitions: number; size: number | null; without_log: number; gone: number;
  is_tiered: boolean; may_undelete: boolean; deleted_ms: number; expires_ms: number | null; deleted_by: string;
  retention: Record<string, number | undefined>;
}
interface Partition { partition: number; leader: number; replicas: number[]; isr: number[]; start: number | null;
  end: number | null; size: number | null; condition: Condition | null; unread: boolean; offline_replicas: number[] }
interface Setting {
  name: string; value: string | null; sensitive?: boolean;
  source: "topic" | "broker" | "dynamic" | "cluster" | "static" | "default";
}
interface Topic { name: string; id: string; configs: Setting[]; partitions: Partition[] }
/**
 * `size` is that of the whole field, of which `base64` may be the beginning. One that begins with the id of a known
 * schema has `schema_id`, and may have `decoded`, which is JSON or the beginning of it.
 */
interface Bytes {
  size: number; base64: string; schema_id?: number; schema_context?: string; decoded?: string; decode_error?: string;
  too_large_to_decode?: boolean;
  /** Why encoding `decoded` would give other data. */
  inexact?: string;
  /** The name of its Protobuf message, unless that is the schema's first. */
  later_message?: string;
  number?: { type: "int" | "long" | "double"; digits: string };
}
interface KafkaRecord {
  partition: number; offset: number; timestamp: number; key: Bytes | null; value: Bytes | null;
  /** Only a name that is not UTF-8 has `name_base64`. */
  headers: { name: string; name_base64?: string; value: Bytes | null }[]; header_count: number; producer_id: number;
  transaction: null | "committed" | "aborted" | "pending"; marker: null | "commit" | "abort";
}
type Cursor = Record<string, number>;
type From = "earliest" | "latest" | { offset: number } | { time: number } | { cursor: Cursor } | { before: Cursor };
interface Selected { topic: string; partition?: number; search?: string; filter?: string }
/** `older` and `newer` count the offsets beyond the edges `before` and `cursor`. */
interface Records {
  records: KafkaRecord[]; before: Cursor; cursor: Cursor; ends: Cursor; older: number; newer: number; scanned: number;
  unavailable: number[]; failure?: string | null;
  /** In an export, `key` and `value` if the topic has such a subject. */
  with_subject: string[];
}
interface ExportState {
  from: From; until: Cursor | undefined; files: number; scanned: number; left: number; written: number;
  undecided: number;
}
interface Assigned { topic: string; partitions: number[] }
interface GroupRow { name: string; type: string; state: string; members: number | null; lag: number | null;
  partial: boolean; age_ms: number | null }
interface Group {
  name: string; type: string; state: string; lag: number | null; partial: boolean; age_ms: number | null;
  members: { id: string; client_id: string; host: string; assignment: Assigned[] }[];
  offsets: { topic: string; partition: number; committed: number | null; start: number | null; end: number | null;
    lag: number | null; age_ms: number | null; member: number | null }[];
  history: [time: number, lag: number, partial: boolean][]; history_truncated: boolean; blockers: Blocker[];
}
/** An open transaction that holds a group back. Without an id it stands for all that are unknown to the user. */
interface Blocker {
  id: string | null; age_ms: number | null; timeout_ms: number | null; records: number; partitions: Assigned[];
}
interface Rebalance { time_ms: number; member: string | null; client_id: string | null; cause: string }
interface SubjectRow { name: string; type: string; versions: number[]; id: number; compatibility: string }
interface Schema {
  subject: string; version: number; id: number; type: string; schema: string; versions: number[]; compatibility: string;
  references: { name: string; subject: string; version: number }[];
}
interface Transaction {
  id: string; state: string; producer_id: number; producer_epoch: number; timeout_ms: number; started_ms: number | null;
  partitions: Assigned[];
}
interface KafkaRequest {
  seq: number; time: number; duration_ms: number; api: string; version: number; client_id: string | null;
  address: string; user: string | null; errors: string[]; fault: number | null; closed: string | null;
  cause: string | null; subject: Subject;
}
interface Fault {
  id: number; hits: number; active: boolean; api: string;
  topic?: string; partition?: number; group?: string; transactional_id?: string; client_id?: string; node?: number;
  error?: string; delay_ms?: number; disconnect?: boolean; lose_reply?: boolean; times?: number; for_ms?: number;
}

/** The schema by which a key or a value is written. */
interface Serializer {
  id: number; type: string; subject: string | null; version: number | null; example: string; message: string | null;
  messages: string[]; has_written_id: boolean;
}
/** What the node answers under /api/write/. */
interface Changes {
  may: { may: string[] };
  settings: { keys: { name: string; default: string | null; documentation: string | null }[]; set: [string, string][] };
  create_topic: { id: string };
  configure_topic: {};
  add_partitions: {};
  empty_topic: {};
  preview_deletion: { kept_ms: number | null; too_full: number[]; is_tiered: boolean; free_percent: number;
    is_active_controller: boolean };
  delete_topic: {};
  undelete_topic: { result: "name_taken" }
    | { result: "restored"; missing: string[]; expiring: number[]; has_replaced: boolean; has_other_acls: boolean }
    | { result: "incomplete"; missing: string[]; settings: string[]; awaits_brokers: boolean;
      awaits_directories: boolean; awaits_consumers: boolean; awaits_transactions: boolean; may_give_up: boolean };
  serializer: { schema: Serializer | null };
  produce: { partition: number; offset: number };
  preview_offsets: { state: string; offsets: {
    topic: string; id: string; partition: number; current: number | null; offset: number | null; start: number;
    end: number;
  }[] };
  reset_offsets: {};
  delete_group: {};
  check_schema: { reasons: string[] };
  register_schema: { id: number; version: number };
}

interface Answers {
  node: NodeInfo;
  brokers: { controller: number; brokers: Broker[]; damage: Damage | null; offline_replicas: OfflineReplicas };
  health: Health;
  disks: { brokers: { id: number; error: string | null; directories: Directory[] }[] };
  settings: { configs: Setting[] };
  diagnoses: { diagnoses: Diagnosis[]; more: number; unreached: number[] };
  activity: { notes: string[]; topics: TopicActivity[]; more: number };
  clients: { clients: Connection[]; more: number; unreached: number[] };
  acls: { has_authorizer: boolean; total: number; acls: Acl[] };
  topics: { total: number; topics: TopicRow[]; unread: number };
  topic: Topic;
  deleted: { total: number; topics: DeletedTopic[]; low_on_space: number[] };
  consumers: { groups: GroupRow[]; missing: Missing };
  records: Records;
  record: KafkaRecord;
  groups: { total: number; groups: GroupRow[]; missing: Missing };
  group: Group;
  rebalances: { rebalances: Rebalance[]; unreached: number[] };
  subjects: { total: number; subjects: SubjectRow[] };
  schema: Schema;
  transactions: { total: number; transactions: Transaction[]; missing: Missing };
  requests: { total: number; requests: KafkaRequest[] };
}
