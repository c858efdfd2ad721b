// A three-node cluster on free loopback ports, started as a user starts it.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import kafkajs from "kafkajs";
import { eventually } from "./browser.js";

export const ROOT = resolve(import.meta.dirname, "../../..");
export const BINARY = resolve(process.env.CORELOG_BIN ?? join(ROOT, "target/debug/corelog"));
export const PEERS_SECRET = "a-secret-between-nodes";
const START_ATTEMPTS = 3;

export class Cluster {
  #children = [];
  #clients = [];
  #pids = [];
  #producers = new Map();

  /** `format` writes the nodes' folders, in place of those that `cluster start` creates. */
  static async start({ isSecure = false, overrides = [], format } = {}) {
    for (let attempt = 1; ; attempt++) {
      const cluster = new Cluster(await freePort(), isSecure);
      try {
        format?.(cluster);
        await cluster.#start(typeof overrides === "function" ? overrides(cluster) : overrides);
        return cluster;
      } catch (error) {
        await cluster.stop();
        // Another test may have taken a port since it was found free.
        if (attempt === START_ATTEMPTS) throw error;
      }
    }
  }

  constructor(port, isSecure) {
    this.port = port;
    this.isSecure = isSecure;
    this.dir = mkdtempSync(join(tmpdir(), "corelog-console-"));
    this.kafka = new kafkajs.Kafka({
      brokers: [`127.0.0.1:${port}`],
      logLevel: kafkajs.logLevel.NOTHING,
      connectionTimeout: 30_000,
      retry: { retries: 12, initialRetryTime: 100, maxRetryTime: 5000 },
    });
  }

  async #start(overrides) {
    const settings = ["group.initial.rebalance.delay.ms=0", ...overrides].flatMap((setting) => ["--override", setting]);
    const options = ["--dir", this.dir, "--port", String(this.port), ...(this.isSecure ? ["--secure"] : []), ...settings];
    const child = this.#spawn(["cluster", "start", ...options], "pipe");
    let output = "";
    await new Promise((ready, failed) => {
      for (const stream of [child.stdout, child.stderr]) {
        stream.on("data", (text) => {
          if (this.#pids.length >= 3) return;
          output += text;
          this.#pids = [...output.matchAll(/pid (\d+)\s/g)].map((match) => Number(match[1]));
          if (this.#pids.length >= 3) ready();
        });
      }
      child.on("error", failed).on("close", () => failed(new Error(`the cluster did not start:\n${output}`)));
    });
  }

  url(node = 1) {
    return `${this.isSecure ? "https" : "http"}://127.0.0.1:${this.port + 10 * (node - 1) + 2}/console/`;
  }

  /** The settings with which each console shows all nodes, and `more`. */
  peerSettings(...more) {
    const peers = [1, 2, 3].map((node) => `${node}@${new URL(this.url(node)).origin}`);
    return [`corelog.console.peers=${[...peers, ...more]}`, `corelog.console.peers.secret=${PEERS_SECRET}`];
  }

  get adminPassword() {
    return /password="(\w+)"/.exec(readFileSync(join(this.dir, "admin.properties"), "utf8"))[1];
  }

  /** Runs one of the binary's tools to its end. `words` is split at spaces, and `more` is not. */
  async tool(words, ...more) {
    return (await promisify(execFile)(BINARY, this.#toolArguments(words, more), { maxBuffer: 2 ** 26 })).stdout;
  }

  /** Runs a tool until the cluster stops. */
  background(words, ...more) {
    return this.#spawn(this.#toolArguments(words, more), "ignore");
  }

  #toolArguments(words, more) {
    const credentials = this.isSecure ? ["--command-config", join(this.dir, "admin.properties")] : [];
    const [name, ...rest] = words.split(" ");
    return [name, "--bootstrap-server", `127.0.0.1:${this.port}`, ...credentials, ...rest, ...more];
  }

  async createTopic(name, partitions = 1, ...more) {
    await this.tool(`topics --create --topic ${name} --partitions ${partitions} --replication-factor 3`, ...more);
  }

  /** Commits one offset for all of `topic`, which is a name or `name:0,1`. */
  async commit(groups, topic, offset) {
    await this.tool(`consumer-groups --reset-offsets --execute --topic ${topic} --to-offset ${offset}`, ...groups.flatMap((id) => ["--group", id]));
  }

  async producer(options) {
    const producer = this.kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner, allowAutoTopicCreation: false, ...options });
    this.#clients.push(producer);
    await producer.connect();
    return producer;
  }

  async produce(topic, messages) {
    // A KafkaJS producer fails for all topics once one that it has used is deleted.
    if (!this.#producers.has(topic)) this.#producers.set(topic, await this.producer({ idempotent: true }));
    await this.#producers.get(topic).send({ topic, messages });
  }

  signal(node, name) {
    process.kill(this.#pids[node - 1], name);
  }

  kill(node) {
    process.kill(this.#pids[node - 1], "SIGKILL");
    this.#pids[node - 1] = null;
  }

  restart(node) {
    this.#pids[node - 1] = this.#spawn(["start", join(this.dir, `node-${node}/server.properties`)], "ignore").pid;
  }

  /** Kills a node, and starts it with these settings in place of the overrides. */
  async restartWith(node, ...settings) {
    const pid = this.#pids[node - 1];
    this.kill(node);
    await eventually(() => assert.throws(() => process.kill(pid, 0)));
    appendFileSync(join(this.dir, `node-${node}/server.properties`), `\n${settings.join("\n")}\n`);
    this.restart(node);
  }

  /** Waits until a node serves clients. */
  async ready(node) {
    const url = new URL("/ready", this.url(node).replace("https", "http"));
    await eventually(async () => assert.ok((await fetch(url)).ok));
  }

  #spawn(words, output) {
    const child = spawn(BINARY, words, { stdio: ["ignore", output, output], cwd: this.dir });
    this.#children.push(child);
    return child;
  }

  async stop() {
    await Promise.allSettled(this.#clients.map((client) => client.disconnect()));
    const running = this.#children.filter((child) => child.pid && child.exitCode === null && child.signalCode === null);
    const exits = running.map((child) => once(child, "exit"));
    for (const pid of [...this.#pids.filter(Boolean), ...running.map((child) => child.pid)]) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // It has exited already.
      }
    }
    await Promise.all(exits);
    if (!process.env.CORELOG_KEEP) rmSync(this.dir, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** The first of the twelve ports of a cluster. They are below the range of ephemeral ports. */
async function freePort() {
  for (;;) {
    const first = 10_000 + 30 * Math.floor(Math.random() * 300);
    const ports = [0, 10, 20].flatMap((node) => [0, 1, 2, 3].map((use) => first + node + use));
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first;
  }
}

function isFree(port) {
  return new Promise((settle) => {
    const server = createServer().on("error", () => settle(false));
    server.listen(port, "127.0.0.1", () => server.close(() => settle(true)));
  });
}
