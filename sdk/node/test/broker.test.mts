// Tests of the installed package, as an ES module in TypeScript under node:test, with KafkaJS as the client.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { type Broker, binaryPath, type FaultRule, GregorError, start } from "gregor-broker";
import kafkajs, { type Admin } from "kafkajs";

function client(broker: Broker, user?: string) {
  return new kafkajs.Kafka({ ...broker.kafkaJsConfig(user), logLevel: kafkajs.logLevel.NOTHING, connectionTimeout: 60_000 });
}

async function withAdmin<T>(broker: Broker, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = client(broker).admin();
  await admin.connect();
  return use(admin).finally(() => admin.disconnect());
}

async function partitions(broker: Broker) {
  const { topics } = await withAdmin(broker, (admin) => admin.fetchTopicMetadata({ topics: ["orders"] }));
  return topics[0].partitions;
}

async function produce(broker: Broker, value = "coffee", user?: string) {
  const producer = client(broker, user).producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value }] }).finally(() => producer.disconnect());
}

async function eventually(condition: () => Promise<boolean> | boolean) {
  for (const deadline = Date.now() + 60_000; !(await condition()); await setTimeout(20)) assert.ok(Date.now() < deadline);
}

test("addresses", async () => {
  await using broker = await start();
  assert.deepEqual(broker.brokers, [broker.bootstrapServers]);
  assert.deepEqual(await (await fetch(`${broker.schemaRegistryUrl}/subjects`)).json(), []);
  assert.equal((await withAdmin(broker, (admin) => admin.describeCluster())).clusterId, broker.clusterId);
});

test("topics and reset", async () => {
  await using broker = await start();
  await broker.createTopic("orders", { partitions: 3, configs: { "max.message.bytes": 200 } });
  assert.equal((await partitions(broker)).length, 3);
  await assert.rejects(produce(broker, "x".repeat(500)), { type: "MESSAGE_TOO_LARGE" });
  await assert.rejects(broker.createTopic("orders"), /already exists/);
  await assert.rejects(broker.createTopic("wide", 3 as never), /takes the options \{ partitions/);
  await assert.rejects(start({ broker: 3 } as never), /takes the options \{ brokers/);
  await assert.rejects(broker.createTopic("wide", { replicationFactor: 2 }), /replication factor/i);
  await broker.reset();
  assert.ok(!(await withAdmin(broker, (admin) => admin.listTopics())).includes("orders"));
});

test("a cluster", async () => {
  await using broker = await start({ brokers: 3, settings: { "num.partitions": 2 } });
  await broker.createTopic("orders");
  assert.deepEqual(
    (await partitions(broker)).map((p) => p.replicas.length),
    [3, 3],
  );
  for (const leader of [2, 3]) {
    await broker.moveLeader("orders", 1, leader);
    await eventually(async () => (await partitions(broker)).some((p) => p.partitionId === 1 && p.leader === leader));
  }
});

test("a producer survives the stop of its leader", async (t) => {
  await using broker = await start({ brokers: 3 });
  await broker.createTopic("orders");
  await broker.moveLeader("orders", 0, 1);
  const producer = client(broker).producer();
  await producer.connect();
  t.after(() => producer.disconnect());
  const send = async () => (await producer.send({ topic: "orders", messages: [{ value: "coffee" }] }))[0].baseOffset;
  assert.equal(await send(), "0");
  await broker.stopBroker(1);
  assert.equal(await send(), "1");
  assert.deepEqual((await partitions(broker))[0].isr.sort(), [2, 3]);
  await broker.startBroker(1);
  await broker.moveLeader("orders", 0, 1);
  await broker.restartBroker(1);
  const [{ leader, isr }] = await partitions(broker);
  assert.ok(leader !== 1 && isr.length === 3);
  assert.equal(await send(), "2");
});

test("SASL_SSL with ACLs", async () => {
  await using broker = await start({ tls: true, users: { alice: "secret", bob: "other" }, acls: ["alice"] });
  await broker.createTopic("orders");
  await produce(broker);
  await assert.rejects(produce(broker, "tea", "bob"), /Topic authorization failed/);
  assert.deepEqual(broker.clientConfig("bob"), {
    "bootstrap.servers": broker.bootstrapServers,
    "security.protocol": "sasl_ssl",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "bob",
    "sasl.password": "other",
    "ssl.ca.location": broker.caFile,
    "ssl.certificate.location": broker.clientCertFile,
    "ssl.key.location": broker.clientCertFile,
  });
  assert.throws(() => broker.kafkaJsConfig("carol"), /without the user/);
  await assert.rejects(start({ acls: true } as never), /array of super users/);
});

test("a client certificate", async () => {
  await using broker = await start({ tls: true, acls: ["CN=client"] });
  await produce(broker);
  assert.equal((await partitions(broker)).length, 1);
});

test("a fault lasts until it is removed", async () => {
  await using broker = await start();
  await broker.createTopic("orders");
  const fault = await broker.inject({ api: "Produce", topic: "orders", error: 29 });
  await assert.rejects(produce(broker), { type: "TOPIC_AUTHORIZATION_FAILED" });
  await fault.remove();
  await fault.remove();
  await produce(broker);
  assert.equal(await fault.hits(), 1);
});

test("a rule arrives with the broker's field names, and a mistyped field is rejected", async () => {
  await using broker = await start();
  const same = { api: "Produce", topic: "t", partition: 0, close: true, late: true, after: 1, times: 2, chance: 0.5, seed: 7 };
  const fault = await broker.inject({ ...same, clientId: 'A "b" é', transactionalId: "x", bytesPerSecond: 9, delay: 250 });
  assert.deepEqual(await (await fetch(`${broker.httpUrl}/test/faults`)).json(), [
    { ...same, client_id: 'A "b" é', transactional_id: "x", bytes_per_second: 9, delay: "250ms", id: 1, matched: 0, hit: 0 },
  ]);
  await broker.clearFaults();
  await assert.rejects(fault.hits(), /was removed/);
  // @ts-expect-error The types reject the field too.
  const mistyped: FaultRule = { topik: "orders", close: true };
  await assert.rejects(broker.inject(mistyped), /"topik"/);
});

test("an expired member joins again with a new id", async () => {
  await using broker = await start();
  await broker.createTopic("orders");
  const consumer = client(broker).consumer({ groupId: "clerks", heartbeatInterval: 100, maxWaitTimeInMs: 100 });
  const ids: string[] = [];
  consumer.on(consumer.events.GROUP_JOIN, (event) => ids.push(event.payload.memberId));
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({ eachMessage: async () => {} });
  try {
    await eventually(() => ids.length > 0);
    await broker.expireMember("clerks", ids[0]);
    await eventually(() => ids.at(-1) !== ids[0]);
  } finally {
    await consumer.disconnect();
  }
});

test("the global agent, which may have a proxy, and KAFKA_ variables are ignored", async (t) => {
  t.mock.method(http.globalAgent, "createConnection", () => assert.fail("the global agent was used"));
  process.env.KAFKA_NUM_PARTITIONS = "5";
  t.after(() => delete process.env.KAFKA_NUM_PARTITIONS);
  await using broker = await start();
  await broker.createTopic("orders");
  assert.equal((await partitions(broker)).length, 1);
});

test("a binary that lost its executable bit runs", async (t) => {
  const binary = binaryPath();
  t.after(() => chmodSync(binary, 0o755));
  chmodSync(binary, 0o644);
  await using broker = await start();
  await broker.createTopic("orders");
});

test("a failed start says why", async () => {
  await assert.rejects(start({ settings: { "num.partitions": "many" } }), /failed to start.*num\.partitions/s);
});

test("stop deletes the data and keeps the log", async () => {
  const broker = await start({ settings: { "listener.name.nowhere.ssl.keystore.type": "PEM" } });
  assert.ok(existsSync(broker.dataDir));
  await broker.stop();
  await broker.stop();
  assert.ok(!existsSync(broker.dataDir));
  assert.match(broker.log, /nowhere/);
  await assert.rejects(broker.reset(), GregorError);
});

test("a crash is reported", async () => {
  const broker = await start();
  process.kill(broker.pid, "SIGKILL");
  await assert.rejects(broker.stop(), /exited with status SIGKILL/);
  assert.ok(!existsSync(broker.dataDir));
});

for (const [how, ending] of [
  ["forgets it", ""],
  ["is killed", "process.kill(process.pid, 'SIGKILL')"],
  ["is killed with its process group", "process.kill(-process.pid, 'SIGKILL')"],
]) {
  test(`the broker ends with a parent that ${how}`, async () => {
    const program = `require("gregor-broker").start().then((broker) => { fs.writeSync(1, broker.dataDir); ${ending} })`;
    const parent = spawn(process.execPath, ["-e", program], { detached: true, timeout: 60_000 });
    const dataDir = await text(parent.stdout);
    assert.ok(!parent.killed, "the broker kept its parent running");
    assert.match(dataDir, /gregor/);
    await eventually(() => !existsSync(dataDir));
  });
}

test("a missing platform package is named", (t) => {
  const dir = mkdtempSync(join(tmpdir(), "gregor-alone-"));
  t.after(() => rmSync(dir, { recursive: true }));
  cpSync("node_modules/gregor-broker", join(dir, "node_modules/gregor-broker"), { recursive: true });
  const { stderr } = spawnSync(process.execPath, ["-e", 'require("gregor-broker").start()'], { cwd: dir, encoding: "utf8" });
  assert.match(stderr, new RegExp(`GregorError: The package @gregor-broker/${process.platform}-${process.arch}, .* is not installed`));
});

test("the command passes on arguments, status and signals", async () => {
  const command = "node_modules/.bin/gregor";
  assert.match(execFileSync(command, ["version"], { encoding: "utf8" }), /^gregor /);
  assert.notEqual(spawnSync(command, ["no-such-command"]).status, 0);
  for (const signal of ["SIGTERM", "SIGHUP"] as const) {
    const dev = spawn(command, ["dev", "--port", "0", "--json"]);
    const [line] = await once(dev.stdout, "data");
    dev.kill(signal);
    assert.deepEqual(await once(dev, "exit"), [0, null]);
    assert.ok(!existsSync(JSON.parse(line).data_dir));
  }
});

test("users log in with SASL", async () => {
  await using broker = await start({ users: { alice: "secret" } });
  await broker.createTopic("orders");
  const sasl = { mechanism: "scram-sha-256", username: "alice", password: "secret" } as const;
  const admin = new kafkajs.Kafka({ brokers: broker.brokers, sasl, connectionTimeout: 60_000 }).admin();
  await admin.connect();
  assert.deepEqual(await admin.listTopics().finally(() => admin.disconnect()), ["orders"]);
});
