// Runs `gregor dev` as a child process that cannot outlive this one.
"use strict";

const { spawn } = require("node:child_process");
const { chmodSync, statSync } = require("node:fs");
const { rm } = require("node:fs/promises");
// Not the global timers, which tests often replace with fakes.
const { clearTimeout, setTimeout } = require("node:timers");

const TIMEOUT_MS = 60_000;
const LOG_CHARACTERS = 100_000;
const LAUNCH = ["dev", "--port", "0", "--json", "--exit-on-stdin-close", "--ignore-env"];

/**
 * The line of JSON that `gregor dev` prints.
 * @typedef {object} Ready
 * @property {string} bootstrap_servers
 * @property {{ address: string }[]} brokers
 * @property {string} [schema_registry_url]
 * @property {string} [http_url]
 * @property {string} security_protocol
 * @property {string} ca_file
 * @property {string} client_cert_file
 * @property {string} cluster_id
 * @property {string} data_dir
 * @property {number} pid
 */

/** @typedef {{ ready: Ready, log(): string, stop(): Promise<void> }} Process */

class GregorError extends Error {
  name = "GregorError";
}

function binaryPath() {
  const path = findBinary();
  // Some package managers and CI caches lose the executable bit, which Windows does not have.
  const { mode } = statSync(path);
  if (process.platform !== "win32" && (mode & 0o111) === 0) chmodSync(path, mode | 0o111);
  return path;
}

function findBinary() {
  const platform = `${process.platform}-${process.arch}`;
  try {
    return require.resolve(`@gregor-broker/${platform}/bin/${process.platform === "win32" ? "gregor.exe" : "gregor"}`);
  } catch (cause) {
    throw new GregorError(
      `The package @gregor-broker/${platform}, which has the gregor binary for this platform, is not installed. ` +
        `Install the file gregor-broker-${platform}-*.tgz together with gregor-broker, and do not use --omit=optional. ` +
        "If node_modules was copied from another platform, install it again on this one.",
      { cause },
    );
  }
}

/**
 * @param {string[]} args
 * @returns {Promise<Process>}
 */
async function launch(args) {
  // Detached, the broker is not killed along with this process group, or with this process on Windows, and so it can delete its data.
  const child = spawn(binaryPath(), [...LAUNCH, ...args], { detached: true, windowsHide: true });
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text) => {
    log = (log + text).slice(-LOG_CHARACTERS);
  });
  child.on("error", (error) => {
    log += error.message;
  });
  /** @type {Promise<number | string | null>} */
  const exited = new Promise((resolve) => child.on("close", (code, signal) => resolve(code ?? signal)));

  /**
   * Kills a broker that hangs. The timer also keeps Node.js running during the wait.
   * @template T
   * @param {Promise<T>} event
   */
  function inTime(event) {
    const timer = setTimeout(() => {
      log += `(killed after ${TIMEOUT_MS / 1000} seconds)`;
      child.kill("SIGKILL");
    }, TIMEOUT_MS);
    return event.finally(() => clearTimeout(timer));
  }

  /** @type {Promise<string | undefined>} */
  const firstLine = new Promise((resolve) => {
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text) => {
      output += text;
      if (output.includes("\n")) resolve(output);
    });
    exited.then(() => resolve(undefined));
  });
  const line = await inTime(firstLine);
  if (line === undefined) throw new GregorError(`gregor failed to start:\n${log}`);
  /** @type {Ready} */
  const ready = JSON.parse(line);

  // A broker that a test forgot to stop must not keep Node.js running.
  child.unref();
  for (const pipe of [child.stdin, child.stdout, child.stderr]) /** @type {import("node:net").Socket} */ (pipe).unref();

  let stopped = false;
  async function stop() {
    const first = !stopped;
    stopped = true;
    child.stdin.destroy();
    const status = await inTime(exited);
    if (first && status !== 0) {
      await rm(ready.data_dir, { recursive: true, force: true });
      throw new GregorError(`gregor exited with status ${status}:\n${log}`);
    }
  }
  return { ready, log: () => log, stop };
}

module.exports = { GregorError, TIMEOUT_MS, binaryPath, launch };
