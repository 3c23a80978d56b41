// The broker's addresses, and its routes under /test. index.d.ts documents the API, and tsc checks this file against it.
"use strict";

const { readFileSync } = require("node:fs");
const http = require("node:http");
const { GregorError, TIMEOUT_MS, binaryPath, launch } = require("./process.js");

/** @import * as API from "./index.js" */

// The sandbox of Jest 29 lacks this symbol under Node.js 20, and `await using` looks for it there. The value is that of Node.js.
if (!Symbol.asyncDispose) Reflect.set(Symbol, "asyncDispose", Symbol.for("nodejs.asyncDispose"));

/** @type {typeof API.start} */
async function start(options = {}) {
  checkOptions("start", options, ["brokers", "settings", "users", "tls", "acls"]);
  const { brokers = 1, settings = {}, users = {}, tls = false, acls } = options;
  const overrides = Object.entries(settings).map(([key, value]) => `--override=${key}=${value}`);
  const { ready, log, stop } = await launch([`--nodes=${brokers}`, ...overrides, ...securityFlags(users, tls, acls)]);
  const addresses = ready.brokers.map((broker) => broker.address);

  /** @param {string | undefined} username */
  function login(username = Object.keys(users)[0]) {
    if (username === undefined) return undefined;
    if (!Object.hasOwn(users, username)) throw new GregorError(`the broker was started without the user "${username}"`);
    return { username, password: users[username] };
  }

  /** @type {(method: string, route: string, body?: object) => Promise<string>} */
  async function request(method, route, body) {
    const response = await send(method, `${ready.http_url}/test/${route}`, body).catch((cause) => {
      throw new GregorError(`${method} /test/${route}: the broker does not respond: ${cause.message}\n${log()}`, { cause });
    });
    if (response.ok) return response.text;
    throw new GregorError(`${method} /test/${route}: ${response.isJson ? JSON.parse(response.text).error : response.text.trim()}`);
  }

  /** @type {(id: number) => API.Fault} */
  function fault(id) {
    /** @type {number | undefined} */
    let finalHits;
    async function currentHits() {
      /** @type {{ id: number, hit: number }[]} */
      const rules = JSON.parse(await request("GET", "faults"));
      return rules.find((rule) => rule.id === id)?.hit;
    }
    return {
      async hits() {
        const hits = finalHits ?? (await currentHits());
        if (hits === undefined) throw new GregorError("the fault rule was removed by reset() or clearFaults(); read its hits before that");
        return hits;
      },
      async remove() {
        const hits = await currentHits();
        if (hits === undefined) return;
        finalHits = hits;
        await request("DELETE", `faults/${id}`);
      },
    };
  }

  return {
    bootstrapServers: ready.bootstrap_servers,
    brokers: addresses,
    caFile: ready.ca_file,
    clientCertFile: ready.client_cert_file,
    schemaRegistryUrl: ready.schema_registry_url ?? "",
    httpUrl: ready.http_url ?? "",
    clusterId: ready.cluster_id,
    dataDir: ready.data_dir,
    pid: ready.pid,
    get log() {
      return log();
    },
    kafkaJsConfig(user) {
      /** @type {API.KafkaJsConfig} */
      const config = { brokers: [...addresses] };
      const account = login(user);
      if (account) config.sasl = { mechanism: "plain", ...account };
      if (tls) {
        const pair = readFileSync(ready.client_cert_file, "utf8");
        config.ssl = { ca: readFileSync(ready.ca_file, "utf8"), cert: pair, key: pair };
      }
      return config;
    },
    clientConfig(user) {
      /** @type {Record<string, string>} */
      const config = { "bootstrap.servers": ready.bootstrap_servers, "security.protocol": ready.security_protocol.toLowerCase() };
      const account = login(user);
      if (account) {
        config["sasl.mechanism"] = "PLAIN";
        config["sasl.username"] = account.username;
        config["sasl.password"] = account.password;
      }
      if (tls) {
        config["ssl.ca.location"] = ready.ca_file;
        config["ssl.certificate.location"] = ready.client_cert_file;
        config["ssl.key.location"] = ready.client_cert_file;
      }
      return config;
    },
    async stopBroker(broker) {
      await request("POST", "stop", { broker });
    },
    async startBroker(broker) {
      await request("POST", "start", { broker });
    },
    async restartBroker(broker) {
      await request("POST", "stop", { broker });
      await request("POST", "start", { broker });
    },
    async createTopic(name, options = {}) {
      checkOptions("createTopic", options, ["partitions", "replicationFactor", "configs"]);
      const configs = Object.fromEntries(Object.entries(options.configs ?? {}).map(([key, value]) => [key, String(value)]));
      await request("POST", "topics", { ...options, name, configs });
    },
    async reset() {
      await request("POST", "reset");
    },
    async inject(rule) {
      return fault(JSON.parse(await request("POST", "faults", { ...rule, error: rule.error?.toString() })).id);
    },
    async clearFaults() {
      await request("DELETE", "faults");
    },
    async moveLeader(topic, partition, broker) {
      await request("POST", "leader", { topic, partition, broker });
    },
    async expireMember(group, memberId) {
      await request("POST", "expire", { group, memberId });
    },
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/** @type {(users: Readonly<Record<string, string>>, tls: boolean, acls?: readonly string[]) => string[]} */
function securityFlags(users, tls, acls) {
  if (typeof users !== "object" || Array.isArray(users) || Object.keys(users).some((name) => name.includes(":"))) {
    throw new TypeError("users must be an object with passwords by user name, and a name cannot have a colon");
  }
  const flags = Object.entries(users).map(([name, password]) => `--user=${name}:${password}`);
  if (tls) flags.push("--tls");
  if (acls === undefined) return flags;
  if (!Array.isArray(acls)) throw new TypeError('acls must be an array of super users, such as ["admin"]');
  return [...flags, "--acls=", ...acls.map((name) => `--acls=${name}`)];
}

/**
 * Plain JavaScript has no compiler that finds a mistyped option, and the test would run with the default.
 * @type {(method: string, options: unknown, names: string[]) => void}
 */
function checkOptions(method, options, names) {
  if (typeof options !== "object" || options === null || Object.keys(options).some((name) => !names.includes(name))) {
    throw new TypeError(`${method}() takes the options { ${names.join(", ")} }, not ${JSON.stringify(options)}`);
  }
}

/**
 * Sends the body with its field names in snake case. Unknown fields are passed on, so that the broker rejects a mistyped one.
 * @type {(method: string, url: string, body?: object) => Promise<{ ok: boolean, isJson: boolean, text: string }>}
 */
function send(method, url, body) {
  const fields = Object.entries(body ?? {}).map(([key, value]) => [key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value]);
  // The global agent may use a proxy, which cannot reach our loopback.
  const options = { method, agent: new http.Agent(), timeout: TIMEOUT_MS, headers: { "content-type": "application/json" } };
  return new Promise((resolve, reject) => {
    const request = http.request(url, options, (response) => {
      const ok = Number(response.statusCode) < 300;
      const isJson = response.headers["content-type"] === "application/json";
      let text = "";
      response.setEncoding("utf8").on("data", (part) => {
        text += part;
      });
      response.on("end", () => resolve({ ok, isJson, text })).on("error", reject);
    });
    request.on("timeout", () => request.destroy(new Error("timeout"))).on("error", reject);
    request.end(body && JSON.stringify(Object.fromEntries(fields)));
  });
}

module.exports = { GregorError, binaryPath, start };
