// The dialog that moves dead letters back to their topic.

/** @import { RecordsQuery } from "../../../types/records.js" */
/** @import { Child } from "../../../types/view.js" */
/** @import { Letter, Planned } from "../../lib/dead-letters.js" */
import { Dialog } from "../../components/dialog.js";
import { actionButton, checkbox, choice, field, useFields } from "../../components/fields.js";
import { failure, loading, notice } from "../../components/notice.js";
import { Failure, identity, report } from "../../lib/api.js";
import { LETTERS_MAX, findLetters, moveNext, planMove, withoutMoved } from "../../lib/dead-letters.js";
import { count, plural, ranges } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { usePermissions } from "../../lib/permissions.js";
import { a, code, div, h, p, strong, useLayoutEffect, useRef, useState } from "../../lib/view.js";
import { undecodedNotice } from "./payload-view.js";

const MESSAGES_MAX = 5;
const UNKNOWN_MOVES = "Any that were moved in another browser, or in another node's console, are moved again.";

/**
 * @param {object} props
 * @param {string} props.from The dead-letter topic.
 * @param {Letter[]} props.letters Must not change.
 * @param {RecordsQuery} [props.query] If it may have more results than `letters`.
 * @param {() => void} props.onClose
 */
export function MoveBack({ from, letters, query, onClose }) {
  const [values, bind] = useFields({ scope: "all", topic: "" });
  const [withMoved, setWithMoved] = useState(false);
  const { plan, droppedCount = 0, decodeError, error } = usePlan(from, letters, values.scope === "all" ? query : undefined, withMoved);
  const { isMoving, move, stop } = useMove(from);
  const [withDoubtful, setWithDoubtful] = useState(false);
  const doubtful = plan?.filter(({ outcome }) => outcome === "in_doubt") ?? [];
  const pending = grouped(plan ?? [], ({ outcome, topic }) => (!outcome || (outcome === "in_doubt" && withDoubtful) ? topic : null));
  const [topic, chosen = []] = pending.find(([name]) => name === values.topic) ?? pending.at(0) ?? [];
  const may = usePermissions({ topic: topic ?? from });
  const repeatedCount = chosen.filter(({ fate }) => fate === "moved").length;
  const canMove = topic !== undefined && may("WRITE");
  /** @type {[string, string][]} */
  const scopes = [["all", `All that match, oldest first, up to ${count(LETTERS_MAX)}`], ["shown", "Only those shown"]];
  const body = [
    query && !isMoving && field("Dead letters", choice(bind("scope"), scopes)),
    error ? failure(error) : plan ? outcomes(plan) : loading(),
    doubtful.length > 0 && [
      messages("warning", doubtful, `${plural(doubtful.length, "dead letter")} in doubt. Look for them in their original topic.`, positions(doubtful)),
      !isMoving && checkbox("Send those in doubt again, which may duplicate them", withDoubtful, setWithDoubtful),
    ],
    undecodedNotice(decodeError),
    droppedCount > 0 &&
      notice("info", `This browser has already sent ${plan?.length === 0 ? "these" : `${count(droppedCount)} of these`} dead letters back.`),
    (droppedCount > 0 || withMoved) && !isMoving && checkbox("Include those already sent, which duplicates them", withMoved, setWithMoved),
    plan?.length === 0 && droppedCount === 0 && !decodeError && notice("info", "No dead letter matches any more."),
    pending.length > 1 && !isMoving &&
      field("Original topic", choice({ ...bind("topic"), value: topic ?? "" }, pending.map(([name, own]) => [name, `${name} (${count(own.length)})`]))),
    topic && [
      p("Produces ", strong(plural(chosen.length, "record")), " to ", code(topic), ". Every group that reads that topic receives them again."),
      p({ class: "muted" }, "The dead letters stay in ", code(from), ", because Kafka cannot delete single records. ", UNKNOWN_MOVES),
      repeatedCount > 0 &&
        notice("warning", `This browser has already sent ${chosen.length === 1 ? "this dead letter" : `${count(repeatedCount)} of them`} back.`),
      messages("warning", chosen.filter(({ outcome }) => !outcome)),
      !canMove && !may.isPending && notice("info", "You are not authorized to write to ", code(topic), "."),
    ],
    isMoving && div(actionButton("Stop", stop, "small")),
  ];
  const onSubmit = (/** @type {string} */ confirmed) => move(chosen, confirmed).finally(() => setWithDoubtful(false));
  return h(Dialog, { title: "Move dead letters back", body, submit: canMove ? "Move back" : null, confirm: canMove ? topic : undefined, onSubmit, onClose });
}

/**
 * @param {string} from
 * @param {Letter[]} letters
 * @param {RecordsQuery | undefined} query Replaces `letters` with its results.
 * @param {boolean} withMoved
 */
function usePlan(from, letters, query, withMoved) {
  const [state, setState] = useState(/** @type {{ plan?: Planned[], droppedCount?: number, decodeError?: string | null, error?: Failure }} */ ({}));
  useLayoutEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    // A single letter can be sent again on purpose.
    const unsent = withMoved || letters.length === 1 ? letters : withoutMoved(letters);
    const load = async () => {
      const found = query
        ? await findLetters({ ...query, topicId: letters[0].topicId }, withMoved ? (all) => all : withoutMoved, signal)
        : { letters: unsent, droppedCount: letters.length - unsent.length, decodeError: null };
      return { ...found, plan: await planMove(from, found.letters, signal) };
    };
    setState({});
    load().then((loaded) => signal.aborted || setState(loaded), (thrown) => signal.aborted || setState({ error: Failure.from(thrown) }));
    return () => stop.abort();
  }, [query, withMoved]);
  return state;
}

/** @param {string} from */
function useMove(from) {
  // Each new object renders the progress, which is in the letters.
  const [{ isMoving }, setState] = useState({ isMoving: false });
  const state = useRef(/** @type {"running" | "stopped" | "closed"} */ ("running"));
  useLayoutEffect(() => () => void (state.current = "closed"), []);
  /** @type {(letters: Planned[], topic: string) => Promise<void>} */
  const move = async (letters, topic) => {
    const [left, owner] = [[...letters], identity()];
    state.current = /** @type {typeof state.current} */ ("running");
    try {
      do setState({ isMoving: true });
      while ((await moveNext(from, left, topic)) && state.current === "running" && left.length > 0);
    } finally {
      setState({ isMoving: false });
      const doubtful = left.filter(({ outcome }) => outcome === "in_doubt").length;
      const moved = letters.filter(({ outcome }) => outcome === "moved").length;
      const rest = `${count(doubtful)} in doubt, ${count(letters.length - moved - doubtful)} not moved`;
      if (state.current === "closed") report(`Moved ${count(moved)} of ${plural(letters.length, "dead letter")} from ${from} to ${topic}: ${rest}.`, owner);
    }
  };
  return { isMoving, move, stop: () => void (state.current = "stopped") };
}

/** @param {Planned[]} plan */
function outcomes(plan) {
  const moved = grouped(plan, (letter) => (letter.outcome === "moved" ? letter.topic : null));
  const failed = plan.filter(({ topic }) => topic === null);
  return [
    moved.map(([topic, own]) => notice("good", `Moved ${plural(own.length, "record")} to `, a({ href: href(["topics", topic]) }, topic), ".")),
    messages("critical", failed, `${plural(failed.length, "dead letter")} left out`),
  ];
}

/**
 * @param {"warning" | "critical"} tone
 * @param {Planned[]} letters
 * @param {string} [title]
 * @param {Child} [footer]
 */
function messages(tone, letters, title, footer) {
  const groups = grouped(letters, ({ message }) => message);
  const lines = groups.slice(0, MESSAGES_MAX).map(([message, [{ partition, offset }, ...more]]) =>
    div(`Partition ${partition}, offset ${offset}`, more.length > 0 && ` and ${count(more.length)} more`, `: ${message}`));
  return (title ? letters : lines).length > 0 && notice(tone, title && strong(title), lines, groups.length > MESSAGES_MAX && "…", footer);
}

/** @param {Planned[]} letters */
function positions(letters) {
  const lines = grouped(letters, ({ partition }) => String(partition)).map(([partition, own]) =>
    div(`In partition ${partition}: ${own.length === 1 ? "offset" : "offsets"} ${ranges(own.map(({ offset }) => Number(offset)))}`));
  return letters.length > 1 && lines;
}

/**
 * @param {Planned[]} letters
 * @param {(letter: Planned) => string | null} keyOf Null leaves the letter out.
 */
function grouped(letters, keyOf) {
  /** @type {Map<string, Planned[]>} */
  const groups = new Map();
  for (const letter of letters) {
    const key = keyOf(letter);
    if (key === null) continue;
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)?.push(letter);
  }
  return [...groups];
}
