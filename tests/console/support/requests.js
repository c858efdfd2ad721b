// Requests that KafkaJS's clients do not send, written with its encoder.

import assert from "node:assert/strict";
import { connect } from "node:net";
import Decoder from "kafkajs/src/protocol/decoder.js";
import Encoder from "kafkajs/src/protocol/encoder.js";
import produceRequest from "kafkajs/src/protocol/requests/produce/v7/request.js";
import produceResponse from "kafkajs/src/protocol/requests/produce/v7/response.js";

const PRODUCE = { key: 0, version: 7 };
const STREAMS_GROUP_HEARTBEAT = { key: 88, version: 0 };
const NO_TAGS = 0;
const NULL_STRUCT = -1;

/** Opens a transaction in partition 0, which broker 1 must lead, without a coordinator. */
export async function produceWithoutCoordinator(cluster, { topic, producerId, message }) {
  const topicData = [{ topic, partitions: [{ partition: 0, firstSequence: 0, messages: [message] }] }];
  const request = produceRequest({ acks: -1, timeout: 60_000, transactionalId: "unknown", producerId, producerEpoch: 0, topicData });
  await produceResponse.parse(await produceResponse.decode(await call(cluster, PRODUCE, await request.encode())));
}

/** A member of a streams group (KIP-1071) that broker 1 coordinates. Its topology has one subtopology, which reads `topics`. */
export class StreamsMember {
  #epoch = 0;

  constructor(cluster, group, topics) {
    Object.assign(this, { cluster, group, topics });
  }

  async heartbeat() {
    const response = new Decoder(await call(this.cluster, STREAMS_GROUP_HEARTBEAT, this.#request()));
    response.forward(5); // The header's tags and the throttle time.
    assert.equal(response.readInt16(), 0, response.readUVarIntString() ?? undefined);
    response.readUVarIntString(); // The member id.
    this.#epoch = response.readInt32();
  }

  async leave() {
    this.#epoch = -1;
    await this.heartbeat();
  }

  #request() {
    const isJoining = this.#epoch === 0;
    const tasks = isJoining ? [] : null;
    return new Encoder()
      .writeUVarInt(NO_TAGS)
      .writeUVarIntString(this.group).writeUVarIntString("member-1").writeInt32(this.#epoch)
      .writeInt32(0).writeUVarIntString(null).writeUVarIntString(null) // Endpoint epoch, instance id, rack.
      .writeInt32(600_000) // Rebalance timeout.
      .writeEncoder(isJoining ? this.#topology() : new Encoder().writeInt8(NULL_STRUCT))
      .writeUVarIntArray(tasks).writeUVarIntArray(tasks).writeUVarIntArray(tasks) // Active, standby, warm-up.
      .writeUVarIntString("process-1").writeInt8(NULL_STRUCT) // Process id, endpoint.
      .writeUVarIntArray(null).writeUVarIntArray(null).writeUVarIntArray(null) // Client tags, task offsets and end offsets.
      .writeBoolean(false) // Shutdown.
      .writeUVarInt(NO_TAGS);
  }

  #topology() {
    const subtopology = new Encoder().writeUVarIntString("0").writeUVarIntArray(this.topics.map((topic) => new Encoder().writeUVarIntString(topic)));
    // No patterns, changelogs, repartition sinks, repartition sources or copartition groups.
    for (let list = 0; list < 5; list++) subtopology.writeUVarIntArray([]);
    return new Encoder().writeInt8(1).writeInt32(0).writeUVarIntArray([subtopology.writeUVarInt(NO_TAGS)]).writeUVarInt(NO_TAGS);
  }
}

/** Sends one request to broker 1, and returns what follows the correlation id of its response. */
async function call(cluster, { key, version }, body) {
  const request = new Encoder().writeInt16(key).writeInt16(version).writeInt32(1).writeString("console-test").writeEncoder(body);
  const socket = connect(cluster.port, "127.0.0.1");
  socket.write(new Encoder().writeBytes(request.buffer).buffer);
  let response = Buffer.alloc(0);
  for await (const chunk of socket) {
    response = Buffer.concat([response, chunk]);
    if (response.length >= 4 && response.length === 4 + response.readInt32BE()) return response.subarray(8);
  }
  throw new Error("the broker closed the connection");
}
