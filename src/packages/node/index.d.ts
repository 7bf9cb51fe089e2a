/// <reference lib="esnext.disposable" />

/** Keys of Kafka's server.properties. */
export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface Options {
  /** The Kafka release, such as "3.6", whose API versions the broker keeps to. */
  readonly asVersion?: string;
  /** Whether to serve a schema registry, at `schemaRegistryUrl`. */
  readonly schemaRegistry?: boolean;
  /** The topics to begin with, such as `["orders", "payments:3"]` or `{ payments: 3 }`. */
  readonly topics?: readonly string[] | Readonly<Record<string, number>>;
  /** The path or URL of a file with the topics, schemas and records to begin with. */
  readonly seed?: string | { readonly href: string };
  /** Whether to serve the web UI on the admin listener. */
  readonly ui?: boolean;
  /** Whether to inject faults, or the seed that chooses them. By default, $OTTLA_CHAOS decides. */
  readonly chaos?: boolean | number;
  /** The kinds of fault to inject, such as `["evict"]`. It implies `chaos`. */
  readonly chaosOnly?: readonly string[];
  /** Whether clients get Kafka's waits and its known bugs. By default, $OTTLA_STRICT decides. */
  readonly strict?: boolean;
}

/** What `wait` waits for. Without `members` and `caughtUp`, the group must be stable with at least one member. */
export interface Until {
  /** The group is stable with exactly this many members, each with its assignment. 0 means that it is empty. */
  readonly members?: number;
  /** The committed offsets have reached the end of the group's topics. */
  readonly caughtUp?: boolean;
  /** The topics that `caughtUp` checks instead of the group's own. */
  readonly topics?: readonly string[];
  /** 30 seconds by default, and at most 10 minutes. */
  readonly timeoutMs?: number;
}

/** An object, or pairs for a name that repeats. A value is text, bytes or null. */
export type RecordHeaders =
  | Readonly<Record<string, string | Uint8Array | null>>
  | Iterable<readonly [string, string | Uint8Array | null]>;

/**
 * As a key or value, bytes are written as they are, and a string as UTF-8. Anything else is written as JSON, in which
 * a BigInt stays exact. It is encoded with the schema of the subject TOPIC-key or TOPIC-value if that exists.
 */
export interface NewRecord {
  readonly key?: unknown;
  /** Without a value, or with null, the record is a tombstone. */
  readonly value?: unknown;
  readonly headers?: RecordHeaders;
  /** By default, the key chooses the partition. */
  readonly partition?: number;
  /** A Date, or milliseconds since 1970. By default it is the broker's time. */
  readonly timestamp?: number | Date;
}

/** Which records `records` returns. Without `count`, it returns at once those that are there. */
export interface RecordQuery {
  /** Waits until this many records match. More are returned if they are there. */
  readonly count?: number;
  /** Selects the records with this key, which is encoded as in `produce`. */
  readonly key?: unknown;
  /** Selects the records that have all these headers. */
  readonly headers?: RecordHeaders;
  /** Includes the records of earlier tests, of the seed and of a restored snapshot. */
  readonly fromBeginning?: boolean;
  /** 30 seconds by default, and at most 10 minutes. */
  readonly timeoutMs?: number;
}

/** A committed record. A tombstone's value and a missing key are null in every form. */
export interface StoredRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Milliseconds since 1970. */
  readonly timestamp: number;
  /** Decoded as `value` is. */
  readonly key: any;
  /**
   * Parsed JSON, also from Avro, Protobuf or JSON Schema, or else a string, or else a Buffer. An unsafe integer is a
   * BigInt, and any other number that would be rounded is a string. Reading it throws if its schema cannot decode it,
   * or if it has no schema id although the subject TOPIC-value exists.
   */
  readonly value: any;
  /** The headers as text. Of a repeated name, it has the last. */
  readonly headers: Readonly<Record<string, string | null>>;
  /** UTF-8, with invalid bytes replaced. */
  readonly keyText: string | null;
  readonly valueText: string | null;
  /** A Buffer with the bytes as they are stored. */
  readonly keyBytes: Uint8Array | null;
  readonly valueBytes: Uint8Array | null;
  /** The id of the registered schema that the key or value was written with. */
  readonly keySchemaId: number | null;
  readonly valueSchemaId: number | null;
  /** All headers in their order. */
  readonly rawHeaders: readonly (readonly [string, Uint8Array | null])[];
}

export interface ResetOptions {
  /** Empties the topics instead of deleting them. */
  readonly keepTopics?: boolean;
}

/** A request must match all of `topic` to `node`. Give one effect: `error`, `delayMs`, `disconnect` or `loseReply`. */
export interface FaultOptions {
  readonly topic?: string;
  readonly partition?: number;
  readonly group?: string;
  readonly transactionalId?: string;
  readonly clientId?: string;
  readonly node?: number;
  /** The work is not done, and gets an error such as "NOT_ENOUGH_REPLICAS". */
  readonly error?: string;
  /** The work is done at once, and the response comes later. */
  readonly delayMs?: number;
  /** The work is not done, and the connection closes. */
  readonly disconnect?: boolean;
  /** The work is done, and the connection closes. */
  readonly loseReply?: boolean;
  /** Ends the fault after this many requests. */
  readonly times?: number;
  /** Ends the fault after this much real time. */
  readonly forMs?: number;
}

/** A fault that is set. `await using` removes it. */
export interface Fault extends AsyncDisposable {
  /** How many requests the fault has hit. `remove` keeps the count; clearFaults, reset and a restart lose it. */
  hits(): Promise<number>;
  /** Ends the fault. It does nothing if the fault is gone already. */
  remove(): Promise<void>;
}

/** The test controls. One that is refused rejects with the broker's message. */
export interface Controls {
  /** Sets the PLAIN or SCRAM user of later controls, for a broker that requires authentication. */
  login(user: string, password: string): void;
  /** Writes a record, and creates a missing topic where a producer would. */
  produce(topic: string, record: NewRecord): Promise<{ partition: number; offset: number }>;
  /**
   * A topic's committed records, oldest first. After the timeout, it rejects with what was found instead.
   * It leaves out what was written before the last reset and, with `reportFailures`, before the test began.
   */
  records(topic: string, query?: RecordQuery): Promise<StoredRecord[]>;
  /** Makes requests of an API, such as "Produce", fail. */
  fault(api: string, options: FaultOptions): Promise<Fault>;
  /** Removes all faults. */
  clearFaults(): Promise<void>;
  /** Makes a consumer group rebalance. Resolves when that has begun. */
  rebalance(group: string): Promise<void>;
  /**
   * Removes a member from its group, so that its uncommitted records are delivered again. `member` is a member id, a
   * group.instance.id or a client id. By default, every member is evicted. Resolves to the ids of the evicted members.
   */
  evict(group: string, member?: string): Promise<string[]>;
  /** Waits until a group is stable or has caught up. After the timeout, it rejects with what is still missing. */
  wait(group: string, until?: Until): Promise<void>;
  /** Fences a producer as a second one with its id would, and aborts its open transaction. */
  fence(transactionalId: string): Promise<void>;
  /** Moves the broker's clock forward. What became due, such as retention, has happened when this resolves. */
  advance(ms: number): Promise<void>;
  /**
   * Deletes all topics, groups, transactions and faults, and sets the clock back.
   * Snapshots stay, and what `topics` and `seed` declare comes back.
   */
  reset(options: ResetOptions): Promise<void>;
  reset(): Promise<void>;
  /** Keeps topics, records and committed offsets for `restore`, also through a restart. */
  snapshot(name: string): Promise<void>;
  /** Resets, and then brings back what a snapshot has. */
  restore(name: string, options: ResetOptions): Promise<void>;
  restore(name: string): Promise<void>;
}

export interface Broker extends Controls, AsyncDisposable {
  /** `host:port` */
  readonly bootstrapServers: string;
  /** `http://host:port` of the admin listener. */
  readonly adminUrl: string;
  /** The URL of the schema registry. It is empty without the option `schemaRegistry`. */
  readonly schemaRegistryUrl: string;
  /** What the broker has logged so far, also before restarts. */
  log(): string;
  /** The diagnoses, last warnings and failed requests. Call it before `stop`. */
  report(): Promise<string>;
  /** Ends the broker as a crash does. Its data stay for `restart`. */
  kill(): Promise<void>;
  /**
   * Kills the broker if it runs, and resolves when it serves again, with the same address and data.
   * If it cannot start, it is stopped for good.
   */
  restart(): Promise<void>;
  /** Ends the broker and removes its data. A second call does nothing. */
  stop(): Promise<void>;
}

/** Its nodes are 1, 2, …, each of them broker and controller. */
export interface Cluster extends Controls, AsyncDisposable {
  /** `host:port` of each node, joined by commas. */
  readonly bootstrapServers: string;
  /** `http://host:port` of each node's admin listener. */
  readonly adminUrls: readonly string[];
  /** The URL of each node's schema registry, joined by commas. It is empty without the option `schemaRegistry`. */
  readonly schemaRegistryUrl: string;
  /** What a node has logged so far. `stop` removes it. */
  log(node: number): string;
  /** The diagnoses, last warnings and failed requests of all nodes. Call it before `stop`. */
  report(): Promise<string>;
  /** Ends a node as a crash does. */
  kill(node: number): Promise<void>;
  /** Freezes a node: its connections stay open, and it answers nothing. */
  pause(node: number): Promise<void>;
  /** Lets a paused node go on. */
  resume(node: number): Promise<void>;
  /** Stops a node cleanly if it runs, and starts it. Waits until it serves, unless a majority of the nodes is down. */
  restart(node: number): Promise<void>;
  /** Makes a node the leader of a partition, by default the next in-sync replica. Resolves to the new leader. */
  moveLeader(topic: string, partition: number, to?: number): Promise<number>;
  /** As `moveLeader`, for the coordinator of a group or of a transactional id. */
  moveCoordinator(of: { group: string } | { transactionalId: string }, to?: number): Promise<number>;
  /** Ends all nodes and removes their data. A second call does nothing. */
  stop(): Promise<void>;
}

/**
 * Starts an empty broker on a free port. Resolves when it serves, or rejects with its reason.
 * It ends at the latest with the process or worker thread that started it, and keeps neither alive.
 */
export function start(settings?: Settings, options?: Options): Promise<Broker>;

/** As `start`, for a cluster: by default of three nodes. */
export function startCluster(nodes?: number, settings?: Settings, options?: Options): Promise<Cluster>;

/**
 * Makes each failed test show the reports of its brokers and, with $OTTLA_UI_ON_FAILURE, keep their web UI open.
 * Call it at the top of a test file or in a setup file, with the `afterEach` of node:test, Jest or Vitest.
 * With `beforeEach`, the report and the `records` of a shared broker leave out the records of earlier tests.
 */
export function reportFailures(
  afterEach: (hook: () => Promise<void>, timeout?: any) => unknown,
  beforeEach?: (hook: () => Promise<void>, timeout?: any) => unknown,
): void;

/** $OTTLA_BIN, or the binary of this package. */
export function binary(): string;
