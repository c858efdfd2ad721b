// A mock of Confluent's schema registry on loopback, which follows its published REST API, and real serializers that use it.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { ROOT } from "./cluster.js";

const run = promisify(execFile);
const TLS_DATA = join(ROOT, "protocol/security/tls/tests/data");
export const CA_FILE = join(TLS_DATA, "ca.crt");

/** A value that fits the order schemas of all three formats. */
export function order(id, more = {}) {
  return { id, customer: { name: `customer-${id}`, city: "Malmö" }, status: "PAID", items: ["tea"], placed_at: "2024-05-06T07:08:09Z", ...more };
}

export class Registry {
  /** "up", "down" (closes each connection) or "slow" (never responds). */
  state = "up";
  /** The paths that were requested. */
  requests = [];
  #schemas = [];
  #subjects = new Map();
  #servers = [];

  static async start() {
    const registry = new Registry();
    registry.url = `http://${await registry.#listen(http.createServer())}`;
    return registry;
  }

  /** For the `overrides` of a cluster. */
  get setting() {
    return `corelog.console.schema.registry.url=${this.url}`;
  }

  /** Returns another URL, with a certificate from `CA_FILE`, that requires this Authorization header. */
  async secureUrl(authorization) {
    const pem = readFileSync(join(TLS_DATA, "server.pem"));
    return `https://${await this.#listen(https.createServer({ key: pem, cert: pem }), authorization)}`;
  }

  /** Returns the id. The schema is not validated, so a test can register a broken one. */
  register(subject, { schema, schemaType = "AVRO", references = [] }) {
    const stored = JSON.stringify({ schema, ...(schemaType !== "AVRO" && { schemaType }), ...(references?.length && { references }) });
    const id = this.#schemas.indexOf(stored) + 1 || this.#schemas.push(stored);
    this.#subjects.set(subject, [...new Set(this.#subjects.get(subject)).add(id)]);
    return id;
  }

  /**
   * Produces `{ topic, format, value, key, headers }` records with confluent-kafka for Python. The format is "avro", "protobuf" or
   * "json", the value an `order()` or null, and the key a string or a 32-bit integer. Each call starts Python.
   * With `guidInHeader`, a header names the value's schema.
   */
  async produce(cluster, records) {
    const python = (await run(join(ROOT, "tests/compat/peer/clients"), ["serializers"])).stdout.trim();
    const running = run(python, [join(import.meta.dirname, "serialize.py")]);
    running.child.stdin.end(JSON.stringify({ registry: this.url, bootstrap: `127.0.0.1:${cluster.port}`, records }));
    await running;
  }

  stop() {
    for (const server of this.#servers) server.close().closeAllConnections();
  }

  async #listen(server, authorization) {
    server.on("request", async (request, response) => {
      this.requests.push(request.url);
      if (this.state === "down") request.socket.destroy();
      if (this.state !== "up") return;
      const isAllowed = !authorization || request.headers.authorization === authorization;
      const [status, body] = isAllowed ? this.#respond(request, await text(request)) : failure(401, "Unauthorized");
      response.writeHead(status, { "content-type": "application/vnd.schemaregistry.v1+json" }).end(JSON.stringify(body));
    });
    this.#servers.push(server);
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${server.address().port}`;
  }

  #respond({ method, url }, body) {
    const [, root, name, part, version] = url.split("?")[0].split("/").map(decodeURIComponent);
    if (root === "schemas" && name === "ids") return this.#schema(Number(part));
    if (root === "schemas" && name === "guids") return this.#schema(this.#schemas.findIndex((_, index) => guid(index + 1) === part) + 1);
    if (root !== "subjects") return failure(404, "Not found");
    if (method === "POST" && part === "versions") return this.#version(name, this.register(name, JSON.parse(body)));
    const ids = this.#subjects.get(name);
    if (!ids) return failure(40401, "Subject not found");
    const isPosted = (id) => JSON.parse(this.#schemas[id - 1]).schema === JSON.parse(body).schema;
    return this.#version(name, method === "POST" ? ids.find(isPosted) : (version === "latest" ? ids.at(-1) : ids[version - 1]));
  }

  #version(subject, id) {
    return this.#schema(id, { subject, id, guid: guid(id), version: this.#subjects.get(subject).indexOf(id) + 1 });
  }

  #schema(id, more = {}) {
    if (!this.#schemas[id - 1]) return failure(40403, "Schema not found");
    const stored = JSON.parse(this.#schemas[id - 1]);
    return [200, { ...stored, ...more, schema: stored.schemaType === "PROTOBUF" ? protoText(stored.schema) : stored.schema }];
  }
}

function guid(id) {
  return `abcdef00-0000-4000-8000-${String(id).padStart(12, "0")}`;
}

function failure(code, message) {
  return [Number(String(code).slice(0, 3)), { error_code: code, message }];
}

/** Python registers a descriptor in Base64, and a registry returns it as text. A descriptor starts with its file's name. */
function protoText(schema) {
  const descriptor = Buffer.from(schema, "base64");
  const name = descriptor.toString("utf8", 2, 2 + descriptor[1]);
  return /^\w+\.proto$/.test(name) ? readFileSync(join(import.meta.dirname, "schemas", name), "utf8") : schema;
}
