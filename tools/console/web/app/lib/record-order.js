// Merges the records of several partitions by timestamp, as the node does within one response.

/**
 * The records of each partition keep their order, whatever their timestamps.
 * @template {{ partition: number, timestamp?: number | null }} Entry
 * @param {Entry[]} entries
 * @param {"oldest" | "newest"} first
 */
export function byTime(entries, first) {
  const sign = first === "newest" ? -1 : 1;
  /** @type {Map<number, number>} The rank of each partition's previous entry. */
  const reached = new Map();
  const ranked = entries.map((entry) => {
    // An unreadable batch has no time, and follows its predecessor at once.
    const own = entry.timestamp === undefined ? -Number.MAX_VALUE : sign * (entry.timestamp ?? -1);
    const rank = Math.max(own, reached.get(entry.partition) ?? own);
    reached.set(entry.partition, rank);
    return { entry, rank };
  });
  return ranked.sort((left, right) => left.rank - right.rank).map(({ entry }) => entry);
}
