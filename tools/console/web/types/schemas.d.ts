// Generated from src/api/schemas.rs by src/api/tests.rs. Do not edit.

/** The first three come from a schema, and `internal` from the format of one of Kafka's own topics. The others are guesses. */
export type DecodedFormat = "avro" | "protobuf" | "json-schema" | "internal" | "json" | "protobuf-fields" | "int32" | "int64" | "uuid";

export type PartSchemas = {
  /** Those of the newest records, and then the latest version of the subject. */
  schemas: Array<SchemaRow>,
  /** Why `utf8` is rejected unless it names a schema. */
  obstacle: string | null,
  /** Neither the records nor a registry tell whether there is a schema. `utf8` is written as text. */
  warning: string | null,
};

export type SchemaRow = {
  /** A number or a GUID. */
  id: string,
  format: DecodedFormat,
  type: string | null,
};

export type SchemasQuery = {
  topic: string,
};

export type TopicSchemas = {
  key: PartSchemas,
  value: PartSchemas,
};
