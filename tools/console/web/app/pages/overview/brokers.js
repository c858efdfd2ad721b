// Brokers and their disks, with drain and restore.

/** @import { Maintenance } from "../../../types/maintenance.js" */
/** @import { Broker, LogDir, NodeSoftware } from "../../../types/overview.js" */
import { Dialog } from "../../components/dialog.js";
import { actionButton, changeButton } from "../../components/fields.js";
import { card } from "../../components/layout.js";
import { badge, bar, brokerLink, clipped, inline, muted } from "../../components/marks.js";
import { failure, notice } from "../../components/notice.js";
import { dataTable } from "../../components/table.js";
import { get, post, session } from "../../lib/api.js";
import { UNKNOWN, bytes, count, dateTime, percent, plural, sentence } from "../../lib/format.js";
import { mayOnCluster } from "../../lib/permissions.js";
import { usePoll } from "../../lib/poll.js";
import { save, saved } from "../../lib/preferences.js";
import { div, h, p, span, strong, useState } from "../../lib/view.js";

/** @type {Pick<Maintenance, "state" | "messages">} */
const OUTDATED = { state: "unconfirmed", messages: [] };

/** @param {{ brokers: Broker[] }} props */
export function Brokers({ brokers }) {
  const mayDescribe = mayOnCluster("DESCRIBE");
  const { data, error } = usePoll(`maintenance ${mayDescribe}`, async (signal) => (mayDescribe ? get("maintenance", {}, signal) : null), 2000);
  // The last response does not show that a broker leads nothing now.
  const maintenance = (data?.brokers ?? []).map((task) => (error && task.state === "drained" ? { ...task, ...OUTDATED } : task));
  const [change, setChange] = useState(/** @type {{ broker: number, isDrain: boolean } | null} */ (null));
  /** @param {Broker} broker */
  const maintenanceOf = ({ id }) => maintenance.find(({ broker }) => broker === id);
  /** @param {Broker} row */
  const action = (row) => {
    const { state, restorable } = maintenanceOf(row) ?? {};
    if (state === "draining" || state === "restoring") return null;
    return inline(
      state !== "drained" && row.state !== "fenced" && changeButton("Drain", () => setChange({ broker: row.id, isDrain: true }), "small"),
      restorable && changeButton("Restore", () => setChange({ broker: row.id, isDrain: false }), "small"),
    );
  };
  return card(
    { title: "Brokers", note: session?.hasAcls && `Counts cover the topics that you may describe${mayOnCluster("DESCRIBE_CONFIGS") ? "" : ", and drains may be hidden"}` },
    dataTable({ rows: brokers }, { label: "Brokers", none: "No broker is registered.", key: (row) => row.id }, [
      { title: "Broker", cell: (row) => inline(brokerLink(row.id), row.id === session?.nodeId && muted("this node")) },
      { title: "State", cell: (row) => inline(stateBadge(row), maintenanceBadge(maintenanceOf(row))) },
      { title: "Software", isMinor: true, cell: softwareName },
      { title: "Address", isMinor: true, cell: (row) => (row.host === null ? UNKNOWN : clipped(`${row.host}:${row.port}`)) },
      brokers.some(({ rack }) => rack !== null) && { title: "Rack", cell: (row) => clipped(row.rack ?? UNKNOWN) },
      { title: "Leaders", isNumber: true, cell: (row) => count((error ? row : (maintenanceOf(row) ?? row)).leaderCount) },
      { title: "Replicas", isMinor: true, isNumber: true, cell: (row) => count(row.replicaCount) },
      mayDescribe && { title: "Size", isMinor: true, isNumber: true, cell: (row) => brokerSize(row.logDirs) },
      session?.changesAllowed === true && mayOnCluster("ALTER") && { title: "Maintenance", isNumber: true, cell: action },
    ]),
    error && failure(error, " Drains may be missing."),
    maintenance.map((task) => h(Messages, { key: task.broker, task })),
    change && maintenanceDialog(change, brokers, maintenance, () => setChange(null)),
  );
}

/**
 * The messages of a drain or restore, until the user dismisses them in this browser.
 * @param {{ task: Maintenance }} props
 */
function Messages({ task: { broker, state, startedMs, messages, hiddenMessages } }) {
  const name = `dismissed.${session?.clusterId}.${broker}`;
  const task = String(startedMs ?? performance.timeOrigin);
  const [dismissed, setDismissed] = useState(() => saved(name));
  if (dismissed === task || messages.length + hiddenMessages === 0) return null;
  const dismiss = () => {
    save(name, task);
    setDismissed(task);
  };
  const hidden = hiddenMessages > 0 && div(`Not shown: ${plural(hiddenMessages, "line")} about topics that are deleted, or that you may not describe.`);
  const title = strong(`Broker ${broker}`, startedMs !== null && `, maintenance of ${dateTime(startedMs)}`);
  return notice(state === "restored" ? "info" : "warning", title, messages.map((message) => div(message)), hidden, actionButton("Dismiss", dismiss, "small"));
}

/** @param {Broker[]} brokers */
export function disks(brokers) {
  const rows = brokers.flatMap(({ id, logDirs }) => (logDirs ?? []).map((dir) => ({ id, ...dir })));
  const none = brokers.find(({ error }) => error)?.error?.message ?? "No broker has reported its log directories.";
  return card(
    { title: "Disks" },
    dataTable({ rows }, { label: "Disks", none }, [
      { title: "Broker", cell: (row) => row.id },
      { title: "Log directory", fills: true, cell: (row) => clipped(row.path) },
      { title: "Used", cell: diskUsage },
      { title: "Free", isNumber: true, cell: (row) => bytes(row.usableBytes) },
    ]),
  );
}

/** @param {LogDir[] | null} dirs An offline one does not report its size. */
export function brokerSize(dirs) {
  return !dirs || dirs.some(({ error }) => error) ? UNKNOWN : bytes(dirs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
}

/** @param {LogDir} dir */
export function diskUsage({ error, totalBytes, usableBytes }) {
  if (error) return span({ title: error }, badge("Offline", "critical"));
  if (!totalBytes || usableBytes === null) return UNKNOWN;
  return inline(bar(1 - usableBytes / totalBytes), percent(1 - usableBytes / totalBytes));
}

/** @param {Broker} broker */
export function stateBadge({ state, error }) {
  return span({ title: error?.kind === "denied" ? undefined : error?.message }, badge(sentence(state), state === "up" ? "good" : "critical"));
}

/** @param {NodeSoftware} node */
export function softwareName({ software, corelogVersion }) {
  if (!software) return UNKNOWN;
  return software === "kafka" ? "Kafka" : `Corelog ${corelogVersion}`;
}

/** @param {Maintenance | undefined} maintenance */
function maintenanceBadge(maintenance) {
  if (!maintenance || maintenance.state === "restored") return null;
  const { state, total, remaining, leaderCount } = maintenance;
  if (state === "leading") return badge(`Still leads ${count(leaderCount)}`, "critical");
  if (state === "unconfirmed") return badge("May still lead", "critical");
  const progress = state === "draining" || state === "restoring" ? ` ${count(total - remaining)} of ${count(total)}` : "";
  return badge(sentence(state) + progress, state.endsWith("failed") ? "critical" : "warning");
}

/**
 * @param {{ broker: number, isDrain: boolean }} change
 * @param {Broker[]} brokers
 * @param {Maintenance[]} tasks
 * @param {() => void} onClose
 */
function maintenanceDialog({ broker, isDrain }, brokers, tasks, onClose) {
  const isDown = brokers.some(({ id, state }) => id === broker && state === "fenced");
  const running = tasks.find((task) => task.broker !== broker && (task.state === "draining" || task.state === "restoring"));
  const isBlocked = running !== undefined || (isDown && isDrain);
  const effect = isDrain
    ? "Moves all leadership off this broker until you restore it. No records are copied. It can still come to lead new topics, and partitions whose other replicas fail."
    : "Waits until this broker has caught up, then gives it back the leadership that it had before the drain.";
  const body = [
    p(effect),
    running && notice("warning", `Broker ${running.broker} is ${running.state}. Wait until that has ended.`),
    isDown && notice("warning", `Broker ${broker} is not running. `, isDrain ? "It can be drained once it is." : "The restore fails unless it is back within a minute."),
  ];
  const verb = isDrain ? "Drain" : "Restore";
  const confirm = isDrain && !isBlocked ? String(broker) : undefined;
  /** @param {string} typed */
  const onSubmit = (typed) => (isDrain ? post("brokers/drain", { broker, confirm: typed }) : post("brokers/restore", { broker })).then(onClose);
  return h(Dialog, { title: `${verb} broker ${broker}`, body, submit: isBlocked ? null : verb, confirm, onSubmit, onClose });
}
