/** Settings by their names in Kafka, such as `{ "num.partitions": 3 }`. */
export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface StartOptions {
  /** How many brokers the cluster has. The default is 1. */
  brokers?: number;
  settings?: Settings;
  /** Passwords by user name. With users, clients need SASL, with PLAIN or SCRAM. */
  users?: Readonly<Record<string, string>>;
  /** Requires TLS, with generated certificates. */
  tls?: boolean;
  /** Names the super users, and denies all others what no ACL allows. */
  acls?: readonly string[];
}

/** The argument of KafkaJS's `new Kafka(...)`. */
export interface KafkaJsConfig {
  brokers: string[];
  ssl?: { ca: string; cert: string; key: string };
  sasl?: { mechanism: "plain"; username: string; password: string };
}

/** What is left out comes from the broker's settings. */
export interface TopicOptions {
  partitions?: number;
  replicationFactor?: number;
  configs?: Settings;
}

/** Which requests fail, how, and how often. A field that is left out matches everything. */
export interface FaultRule {
  /** The API, by its name in Kafka's protocol, such as `Produce`. */
  api?: string;
  clientId?: string;
  group?: string;
  transactionalId?: string;
  topic?: string;
  partition?: number;
  /** The error to return, by its name in Kafka's protocol or by its number. */
  error?: string | number;
  /** How long to delay the request: milliseconds, or a text such as `"2s"`. */
  delay?: number | string;
  /** Delays the response as a network with this bandwidth would. */
  bytesPerSecond?: number;
  /** Closes the connection instead of responding. */
  close?: boolean;
  /** Keeps the connection open, but never responds on it again. */
  silent?: boolean;
  /** Applies `error`, `close` or `silent` after the request has been carried out. */
  late?: boolean;
  /** Lets this many matching requests pass first. */
  after?: number;
  /** Affects at most this many requests. */
  times?: number;
  /** Affects each matching request with this probability, using a random sequence from `seed`. */
  chance?: number;
  seed?: number;
}

/** A fault rule that was added with `Broker.inject`. */
export interface Fault {
  /** How many requests the rule has affected. After `reset` or `clearFaults`, the count is gone. */
  hits(): Promise<number>;
  /** Removes the rule, unless it is gone already. `hits` keeps its last value. */
  remove(): Promise<void>;
}

/** A running broker, or a cluster of several, on free loopback ports. */
export interface Broker extends AsyncDisposable {
  /** The value for a client's `bootstrap.servers`. */
  readonly bootstrapServers: string;
  /** The `host:port` of each broker, as KafkaJS takes them. The first has the id 1. */
  readonly brokers: string[];
  readonly schemaRegistryUrl: string;
  /** The URL below which `/ui/`, `/metrics` and `/test/` are served. */
  readonly httpUrl: string;
  readonly clusterId: string;
  readonly dataDir: string;
  readonly pid: number;
  /** The broker's latest warnings and errors. */
  readonly log: string;
  /** With `tls`, the PEM file with the certificate that clients must trust. */
  readonly caFile: string;
  /** With `tls`, the PEM file with the certificate and the key of `User:CN=client`. */
  readonly clientCertFile: string;
  /** The settings for KafkaJS. The client logs in as `user`, by default the first of `users`. */
  kafkaJsConfig(user?: string): KafkaJsConfig;
  /** The same for the clients that are built on librdkafka. */
  clientConfig(user?: string): Record<string, string>;
  /** Stops the broker with this id, and resolves when its partitions have other leaders. The broker keeps its data. */
  stopBroker(broker: number): Promise<void>;
  /** Starts a stopped broker on its port, and resolves when its replicas are in sync. */
  startBroker(broker: number): Promise<void>;
  /** Stops the broker with this id, and starts it again. */
  restartBroker(broker: number): Promise<void>;
  createTopic(name: string, options?: TopicOptions): Promise<void>;
  /** Removes all topics, groups, transactions and fault rules, and starts stopped brokers. Create new clients afterwards. */
  reset(): Promise<void>;
  inject(rule: FaultRule): Promise<Fault>;
  /** Removes all fault rules. Requests that the rules were delaying continue. */
  clearFaults(): Promise<void>;
  /** Makes the broker with this id the leader of a partition. */
  moveLeader(topic: string, partition: number, broker: number): Promise<void>;
  /** Expires the session of a group member. */
  expireMember(group: string, memberId: string): Promise<void>;
  /** Stops the broker and deletes its data. Rejects if the broker had crashed. */
  stop(): Promise<void>;
}

/** Starts an empty broker, and resolves when clients can connect. The broker never outlives this process. */
export function start(options?: StartOptions): Promise<Broker>;

/** Returns the path of the gregor binary for this platform. */
export function binaryPath(): string;

/** The broker failed to start, crashed, or rejected a request. */
export class GregorError extends Error {}

// Declared here too, so that these types compile without the library "esnext.disposable".
declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
  interface AsyncDisposable {
    [Symbol.asyncDispose](): PromiseLike<void>;
  }
}
