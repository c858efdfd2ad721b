// What the node decodes of a record. `GET records` itself is in cluster.d.ts.

/** The first three come from a schema, and `internal` from the format of one of Kafka's own topics. The others are guesses. */
export type DecodedFormat = "avro" | "protobuf" | "json-schema" | "internal" | "json" | "protobuf-fields" | "int32" | "int64" | "uuid";

/** A decoded key or value. It has both `json` and `error` if its schema failed and a guess succeeded. */
export interface Decoded {
  /** `null` outside the Confluent wire format. */
  schemaId: number | null;
  /** `null` if `json` is. */
  format: DecodedFormat | null;
  /** Compact JSON, as text so that numbers keep their digits. It is decoded from all the bytes, and then cut after `maxBytes`. */
  json: string | null;
  /** `json` with `@type` members, if the branch of a union or the message cannot be told without them. It is never cut. */
  typedJson: string | null;
  /** The full name of the Avro type or the Protobuf message, or the title of the JSON Schema. */
  type: string | null;
  /** `json` is cut, so it does not parse. */
  truncated: boolean;
  /** A sentence for the user. */
  error: string | null;
}

/** GET records/schemas?topic= */
export interface TopicSchemas { key: PartSchemas; value: PartSchemas }

export interface PartSchemas {
  /** Those of the newest records, and then the latest version of the subject. `id` is a number or a GUID. */
  schemas: { id: string; format: DecodedFormat; type: string | null }[];
  /** Why `utf8` is rejected unless it names a schema. */
  obstacle: string | null;
  /** The topic shows no record, and the registry does not tell whether it has a schema. `utf8` is written as text. */
  warning: string | null;
}
