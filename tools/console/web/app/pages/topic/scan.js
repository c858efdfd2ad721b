// Reads the records of one query: until a page of them is found or the user stops it, or continuously if it is live.

/** @import { BatchError, RecordEntry, Records, RecordsQuery } from "../../../types/records.js" */
import { Failure, get } from "../../lib/api.js";
import { poll } from "../../lib/poll.js";
import { byTime } from "../../lib/record-order.js";
import { useLayoutEffect, useRef, useState } from "../../lib/view.js";

/** @typedef {RecordEntry & { topicId: string }} RecordRow Every action on a row names the id of the topic that it was read from. */
/** @typedef {Omit<Records, "entries"> & { entries: (RecordRow | BatchError)[], isTrimmed: boolean }} Scan All responses so far. */

const LIVE_INTERVAL_MS = 1000;
const LIVE_ROWS_MAX = 200;
const PAGE_ROWS = 50;
const ROWS_MAX = 2000;

/**
 * @param {RecordsQuery} query Must not change while the component is mounted.
 */
export function useScan(query) {
  const [state, setState] = useState(/** @type {{ scan?: Scan, error?: Failure }} */ ({}));
  const [isRunning, setRunning] = useState(true);
  const scan = useRef(/** @type {Scan | undefined} */ (undefined));
  const isLive = query.from === "live";

  /**
   * @param {AbortSignal} signal
   * @param {number} limit
   * @returns {Promise<Records | null>} Null if the request has failed or was aborted.
   */
  const read = async (signal, limit) => {
    try {
      const page = await get("records", { ...query, limit, cursor: scan.current?.cursor ?? undefined }, signal);
      if (signal.aborted) return null;
      scan.current = merge(page.isRecreated ? undefined : scan.current, page, query.from);
      setState({ scan: scan.current });
      return page;
    } catch (thrown) {
      if (!signal.aborted) setState({ scan: scan.current, error: Failure.from(thrown) });
      return null;
    }
  };

  /** @param {AbortSignal} signal */
  const fillPage = async (signal) => {
    for (let missing = PAGE_ROWS; missing > 0; ) {
      const page = await read(signal, missing);
      if (page?.stopped !== "budget" || page.passedOffsets === 0) break;
      missing -= page.entries.length;
    }
    if (!signal.aborted) setRunning(false);
  };

  useLayoutEffect(() => {
    if (!isRunning) return undefined;
    if (isLive) return poll(async (signal) => void (await read(signal, PAGE_ROWS)), LIVE_INTERVAL_MS);
    const stop = new AbortController();
    fillPage(stop.signal);
    return () => stop.abort();
  }, [isRunning]);

  return { ...state, isRunning, toggle: () => setRunning(!isRunning) };
}

/**
 * @param {Scan | undefined} scan
 * @param {Records} page
 * @param {RecordsQuery["from"]} from Live records are shown newest first.
 * @returns {Scan}
 */
function merge(scan, page, from) {
  const isLive = from === "live";
  const earlier = scan?.entries ?? [];
  const added = page.entries.map((entry) => ({ ...entry, topicId: page.topicId }));
  const all = isLive ? [...added.toReversed(), ...earlier] : [...earlier, ...added];
  const entries = isLive ? all.slice(0, LIVE_ROWS_MAX) : byTime(all.slice(-ROWS_MAX), from === "newest" ? "newest" : "oldest");
  // What is still to come belongs after a page whose order is final, but may belong before earlier rows that sort after it.
  const isOrderFinal = added.length === 0 ? (scan?.isOrderFinal ?? true) : page.isOrderFinal && (scan?.isOrderFinal !== false || entries.at(-1) === added.at(-1));
  // A partition that an earlier page could not read may be missing from the list until the scan is complete.
  const warnings = isLive || page.cursor === null ? page.warnings : [...(scan?.warnings ?? []), ...page.warnings];
  return {
    ...page,
    entries,
    isOrderFinal: isLive || page.cursor === null || isOrderFinal,
    warnings: [...new Map(warnings.map((warning) => [warning.message, warning])).values()],
    isTrimmed: scan?.isTrimmed === true || entries.length < all.length,
    scannedRecords: (scan?.scannedRecords ?? 0) + page.scannedRecords,
    scannedBytes: (scan?.scannedBytes ?? 0) + page.scannedBytes,
    passedOffsets: (scan?.passedOffsets ?? 0) + page.passedOffsets,
    decodeError: scan?.decodeError ?? page.decodeError,
    skippedRecords: (scan?.skippedRecords ?? 0) + page.skippedRecords,
  };
}
