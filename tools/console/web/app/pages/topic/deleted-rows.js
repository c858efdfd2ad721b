// Finds the rows whose records have been deleted since they were read: by retention, by emptying, or with their topic.

/** @import { Topic } from "../../../types/topics.js" */
/** @import { Scan } from "./scan.js" */
import { get } from "../../lib/api.js";
import { usePoll } from "../../lib/poll.js";
import { useRef } from "../../lib/view.js";

const INTERVAL_MS = 5000;
/** The largest page of partitions. */
const PARTITIONS_MAX = 1000;

/**
 * The entries of a scan that still exist.
 * @param {Topic} topic Polled, so it may be older or newer than the scan.
 * @param {Scan | undefined} scan
 */
export function useRemaining(topic, scan) {
  const ids = useRef(/** @type {Set<string>} */ (new Set()));
  ids.current.add(topic.id);
  const entries = scan?.entries ?? [];
  const unlisted = entries.filter(({ partition }) => partition >= topic.partitions.rows.length);
  const skips = [...new Set(unlisted.map(({ partition }) => partition - (partition % PARTITIONS_MAX)))];
  /** @param {AbortSignal} signal */
  const load = (signal) => Promise.all(skips.map((skip) => get("topic", { name: topic.name, skip, limit: PARTITIONS_MAX }, signal)));
  const pages = usePoll(String(skips.toSorted()), load, INTERVAL_MS).data ?? [];
  if (scan && scan.topicId !== topic.id && ids.current.has(scan.topicId)) return [];
  const partitions = [...pages, topic].filter(({ id }) => id === scan?.topicId).flatMap((page) => page.partitions.rows);
  const starts = new Map(partitions.map(({ partition, startOffset }) => [partition, BigInt(startOffset ?? 0)]));
  return entries.filter((entry) => BigInt(entry.type === "error" ? entry.lastOffset : entry.offset) >= (starts.get(entry.partition) ?? 0n));
}
