// Reading one record whole, producing it again, and moving dead letters back to their topic.

import type { RecordEntry } from "./cluster.js";
import type { ApiError } from "./node.js";

/** `PARTITION:OFFSET`. */
export type Position = string;

/** `GET record`. Nothing is truncated, and text with control characters is in Base64. */
export interface RecordQuery { topic: string; record: Position }
export type WholeRecord = Pick<RecordEntry, "partition" | "offset" | "timestamp" | "key" | "value" | "headers" | "headerCount">;

/** `POST records/resend` writes a record of `from` to `topic`. Without `partition`, the key chooses it. */
export interface Resend { from: string; record: Position; topic: string; partition?: number }

/** `GET records/move-back/preview`. `records` has up to 100 positions, separated by commas. */
export interface PreviewMove { from: string; records: string }
/** For the first records, at least one. `topic` is `null` if the letter cannot be moved; otherwise `message` is a warning. */
export interface MovePreview { letters: { topic: string | null; message: string | null }[] }

/** `POST records/move-back`. `confirm` repeats `topic`. */
export interface MoveBack extends PreviewMove { topic: string; confirm: string }
/** `moved` has the first records, and `failure` is about the one after them, which may be written if `inDoubt`. The others were not attempted. */
export interface Moved { moved: Position[]; failure: ApiError | null; inDoubt: boolean }
