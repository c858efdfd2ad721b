// Reads the records of one query: page by page on request, or continuously if it is live.

/** @import { Records, RecordsQuery } from "../../../types/cluster.js" */
import { Failure, get } from "../../lib/api.js";
import { poll } from "../../lib/poll.js";
import { useLayoutEffect, useRef, useState } from "../../lib/view.js";

/** @typedef {Records & { isTrimmed: boolean }} Scan All responses so far. */

const LIVE_INTERVAL_MS = 1000;
const LIVE_ROWS_MAX = 200;
const ROWS_MAX = 2000;

/**
 * @param {RecordsQuery} query Must not change while the component is mounted.
 * @param {boolean} isPaused
 */
export function useScan(query, isPaused) {
  const [state, setState] = useState(/** @type {{ scan?: Scan, error?: Failure, isPending?: boolean }} */ ({}));
  const [pagesCount, setPagesCount] = useState(1);
  const scan = useRef(/** @type {Scan | undefined} */ (undefined));
  const isLive = query.from === "live";

  useLayoutEffect(() => {
    /** @param {AbortSignal} signal */
    const read = async (signal) => {
      try {
        const page = await get("records", { ...query, cursor: scan.current?.cursor ?? undefined }, signal);
        if (signal.aborted) return;
        scan.current = merge(scan.current, page, isLive);
        setState({ scan: scan.current });
      } catch (thrown) {
        if (!signal.aborted) setState({ scan: scan.current, error: Failure.from(thrown) });
      }
    };
    if (isLive) return isPaused ? undefined : poll(read, LIVE_INTERVAL_MS);
    const stop = new AbortController();
    read(stop.signal);
    return () => stop.abort();
  }, [isPaused, pagesCount]);

  const more = () => {
    if (state.isPending) return;
    setState({ scan: scan.current, isPending: true });
    setPagesCount(pagesCount + 1);
  };
  return { ...state, more };
}

/**
 * @param {Scan | undefined} scan
 * @param {Records} page
 * @param {boolean} isLive Live records are shown newest first.
 * @returns {Scan}
 */
function merge(scan, page, isLive) {
  const earlier = scan?.entries ?? [];
  const all = isLive ? [...page.entries.toReversed(), ...earlier] : [...earlier, ...page.entries];
  const entries = isLive ? all.slice(0, LIVE_ROWS_MAX) : all.slice(-ROWS_MAX);
  // A partition that an earlier page could not read is still missing from the list.
  const warnings = isLive ? page.warnings : [...(scan?.warnings ?? []), ...page.warnings];
  return {
    ...page,
    entries,
    warnings: [...new Map(warnings.map((warning) => [warning.message, warning])).values()],
    isTrimmed: scan?.isTrimmed === true || entries.length < all.length,
    scannedRecords: (scan?.scannedRecords ?? 0) + page.scannedRecords,
    skippedRecords: (scan?.skippedRecords ?? 0) + page.skippedRecords,
  };
}
