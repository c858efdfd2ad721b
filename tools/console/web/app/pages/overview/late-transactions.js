// Checks a node's alert about a late transaction with the coordinators.
// The alert rests on record timestamps, which producers choose, so it also fires for a new transaction of old records.

/** @import { Problem } from "../../../types/problems.js" */
/** @import { Transactions } from "../../../types/transactions.js" */
import { get, session } from "../../lib/api.js";
import { count } from "../../lib/format.js";
import { usePoll } from "../../lib/poll.js";

const INTERVAL_MS = 5000;
/** The alert's margin (KIP-664). */
const MARGIN_MS = 5 * 60_000;
const NAMES_MAX = 5;

/**
 * The problems, in which such alerts are replaced by what the coordinators know. They are left out while that `isPending`.
 * @param {Problem[]} problems
 */
export function useCheckedProblems(problems) {
  const alerts = problems.filter(({ kind }) => kind === "hanging_transaction");
  const others = problems.filter((problem) => !alerts.includes(problem));
  const hasAlert = alerts.length > 0;
  const { data, isOutdated } = usePoll(String(hasAlert), async (signal) => (hasAlert ? get("transactions", {}, signal) : null), INTERVAL_MS);
  const isPending = hasAlert && isOutdated === true;
  if (!hasAlert || isPending) return { problems: others, isPending };
  return { problems: [...others, ...(data ? checked(alerts, data) : alerts)], isPending };
}

/**
 * @param {Problem[]} alerts
 * @param {Transactions} transactions
 */
function checked(alerts, { hanging, open, sampledMs, warnings }) {
  const late = open.rows.filter(({ startMs, timeoutMs }) => startMs !== null && sampledMs - startMs > timeoutMs + MARGIN_MS);
  const ofLate = late.flatMap(({ topics }) => topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition }))));
  const names = [...new Set([...hanging, ...ofLate].map(({ topic, partition }) => `${topic}-${partition}`))];
  // Only an open transaction that is within its timeout explains an alert. Topics that ACLs hide are not searched, without a warning.
  const isComplete = warnings.length === 0 && !session?.hasAcls;
  if (names.length === 0) return isComplete && open.total > 0 ? [] : alerts;
  const rest = names.length > NAMES_MAX ? ` and ${count(names.length - NAMES_MAX)} more` : "";
  const cause = `read_committed consumers cannot advance in ${names.slice(0, NAMES_MAX).join(", ")}${rest}.`;
  return [{ ...alerts[0], title: hanging.length > 0 ? "A transaction is hanging" : "A transaction is open for too long", cause }];
}
