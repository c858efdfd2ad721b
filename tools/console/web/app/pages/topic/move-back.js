// The dialog that moves dead letters back to their topic.

/** @import { RecordsQuery } from "../../../types/records.js" */
/** @import { Letter, Planned } from "../../lib/dead-letters.js" */
import { Dialog } from "../../components/dialog.js";
import { actionButton, checkbox, choice, field, useFields } from "../../components/fields.js";
import { failure, loading, notice } from "../../components/notice.js";
import { Failure, identity, report } from "../../lib/api.js";
import { LETTERS_MAX, findLetters, moveNext, planMove, wasMoved } from "../../lib/dead-letters.js";
import { count, plural } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { usePermissions } from "../../lib/permissions.js";
import { a, code, div, h, p, strong, useLayoutEffect, useRef, useState } from "../../lib/view.js";
import { undecodedNotice } from "./payload-view.js";

const MESSAGES_MAX = 5;

/**
 * @param {object} props
 * @param {string} props.from The dead-letter topic.
 * @param {Letter[]} props.letters Must not change.
 * @param {RecordsQuery} [props.query] If it may have more results than `letters`.
 * @param {() => void} props.onClose
 */
export function MoveBack({ from, letters, query, onClose }) {
  const [values, bind] = useFields({ scope: "all", topic: "" });
  const { plan, decodeError, error } = usePlan(from, letters, values.scope === "all" ? query : undefined);
  const { isMoving, move, stop } = useMove(from);
  const [withDoubtful, setWithDoubtful] = useState(false);
  const doubtful = plan?.filter(({ outcome }) => outcome === "in_doubt") ?? [];
  const pending = grouped(plan ?? [], ({ outcome, topic }) => (!outcome || (outcome === "in_doubt" && withDoubtful) ? topic : null));
  const [topic, chosen = []] = pending.find(([name]) => name === values.topic) ?? pending.at(0) ?? [];
  const may = usePermissions({ topic: topic ?? from });
  const canMove = topic !== undefined && may("WRITE");
  /** @type {[string, string][]} */
  const scopes = [["all", `All that match, oldest first, up to ${count(LETTERS_MAX)}`], ["shown", "Only those shown"]];
  const body = [
    query && !isMoving && field("Dead letters", choice(bind("scope"), scopes)),
    error ? failure(error) : plan ? outcomes(plan) : loading(),
    doubtful.length > 0 && [
      messages("warning", doubtful, `${plural(doubtful.length, "dead letter")} in doubt. Look for them in their original topic.`),
      !isMoving && checkbox("Send those in doubt again, which may duplicate them", withDoubtful, setWithDoubtful),
    ],
    undecodedNotice(decodeError),
    plan?.length === 0 && !decodeError && notice("info", "This tab has already sent these dead letters back."),
    pending.length > 1 && !isMoving &&
      field("Original topic", choice({ ...bind("topic"), value: topic ?? "" }, pending.map(([name, own]) => [name, `${name} (${count(own.length)})`]))),
    topic && [
      p("Produces ", strong(plural(chosen.length, "record")), " to ", code(topic), ". Every group that reads that topic receives them again."),
      p({ class: "muted" }, "The dead letters stay in ", code(from), ", because Kafka cannot delete single records."),
      chosen.some((letter) => wasMoved(from, letter)) && notice("warning", "This tab has already sent this dead letter back."),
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
 */
function usePlan(from, letters, query) {
  const [state, setState] = useState(/** @type {{ plan?: Planned[], decodeError?: string | null, error?: Failure }} */ ({}));
  useLayoutEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    // A single letter can be sent again on purpose.
    const unsent = letters.filter((letter) => letters.length === 1 || !wasMoved(from, letter));
    const load = async () => {
      const found = query ? await findLetters(query, signal) : { letters: unsent, decodeError: null };
      return { plan: await planMove(from, found.letters, signal), decodeError: found.decodeError };
    };
    setState({});
    load().then((loaded) => signal.aborted || setState(loaded), (thrown) => signal.aborted || setState({ error: Failure.from(thrown) }));
    return () => stop.abort();
  }, [query]);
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
      const rest = `${count(doubtful)} in doubt, ${count(left.length - doubtful)} not moved`;
      if (state.current === "closed") report(`Moved ${count(letters.length - left.length)} of ${plural(letters.length, "dead letter")} from ${from} to ${topic}: ${rest}.`, owner);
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
 */
function messages(tone, letters, title) {
  const groups = grouped(letters, ({ message }) => message);
  const lines = groups.slice(0, MESSAGES_MAX).map(([message, [{ partition, offset }, ...more]]) =>
    div(`Partition ${partition}, offset ${offset}`, more.length > 0 && ` and ${count(more.length)} more`, `: ${message}`));
  return (title ? letters : lines).length > 0 && notice(tone, title && strong(title), lines, groups.length > MESSAGES_MAX && "…");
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
