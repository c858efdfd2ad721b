// The dialog that moves dead letters back to their topic.

/** @import { RecordsQuery } from "../../../types/cluster.js" */
/** @import { Letter, Planned } from "../../lib/dead-letters.js" */
import { Dialog } from "../../components/dialog.js";
import { actionButton, choice, field, useFields } from "../../components/fields.js";
import { failure, loading, notice } from "../../components/notice.js";
import { Failure } from "../../lib/api.js";
import { LETTERS_MAX, findLetters, moveNext, pendingOf, planMove, wasSent } from "../../lib/dead-letters.js";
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
 * @param {RecordsQuery} [props.query] If it has more results than `letters`.
 * @param {() => void} props.onClose
 */
export function MoveBack({ from, letters, query, onClose }) {
  const [values, bind] = useFields({ scope: "shown", topic: "" });
  const { plan, decodeError, error } = usePlan(from, letters, values.scope === "all" ? query : undefined);
  const { isMoving, move, stop } = useMove(from, plan ?? []);
  const pending = grouped(plan ?? [], (letter) => (letter.isMoved ? null : letter.topic));
  const [topic, chosen = []] = pending.find(([name]) => name === values.topic) ?? pending.at(0) ?? [];
  const may = usePermissions({ topic: topic ?? from });
  const canMove = topic !== undefined && may("WRITE");
  /** @type {[string, string][]} */
  const scopes = [["shown", "Those shown"], ["all", `All that match, up to the oldest ${count(LETTERS_MAX)}`]];
  const body = [
    query && !isMoving && field("Dead letters", choice(bind("scope"), scopes)),
    error ? failure(error) : plan ? outcomes(plan) : loading(),
    undecodedNotice(decodeError),
    plan?.length === 0 && !decodeError && notice("info", "This tab has already sent these dead letters back."),
    pending.length > 1 && !isMoving &&
      field("Original topic", choice({ ...bind("topic"), value: topic ?? "" }, pending.map(([name, own]) => [name, `${name} (${count(own.length)})`]))),
    topic && [
      p("Produces ", strong(plural(chosen.length, "record")), " to ", code(topic), ". Every group that reads that topic receives them again."),
      p({ class: "muted" }, "The dead letters stay in ", code(from), ", because Kafka cannot delete single records."),
      chosen.some((letter) => wasSent(from, letter)) && notice("warning", "This tab has already sent this dead letter back."),
      messages("warning", chosen),
      !canMove && !may.isPending && notice("info", "You are not authorized to write to ", code(topic), "."),
    ],
    isMoving && div(actionButton("Stop", stop, "small")),
  ];
  return h(Dialog, { title: "Move dead letters back", body, submit: canMove ? "Move back" : null, confirm: canMove ? topic : undefined, onSubmit: move, onClose });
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
    const unsent = letters.filter((letter) => letters.length === 1 || !wasSent(from, letter));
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

/**
 * @param {string} from
 * @param {Planned[]} plan
 */
function useMove(from, plan) {
  // Each new object renders the progress in `plan`.
  const [{ isMoving }, setState] = useState({ isMoving: false });
  const isStopped = useRef(false);
  const stop = () => void (isStopped.current = true);
  useLayoutEffect(() => stop, []);
  /** @param {string} topic */
  const move = async (topic) => {
    isStopped.current = false;
    try {
      do setState({ isMoving: true });
      while ((await moveNext(from, plan, topic)) && !isStopped.current && pendingOf(plan, topic).length > 0);
    } finally {
      setState({ isMoving: false });
    }
  };
  return { isMoving, move, stop };
}

/** @param {Planned[]} plan */
function outcomes(plan) {
  const moved = grouped(plan, (letter) => (letter.isMoved ? letter.topic : null));
  return [
    moved.map(([topic, own]) => notice("good", `Moved ${plural(own.length, "record")} to `, a({ href: href(["topics", topic]) }, topic), ".")),
    messages("critical", plan.filter(({ topic }) => topic === null)),
  ];
}

/**
 * @param {"warning" | "critical"} tone
 * @param {Planned[]} letters
 */
function messages(tone, letters) {
  const groups = grouped(letters, ({ message }) => message);
  const lines = groups.slice(0, MESSAGES_MAX).map(([message, [{ partition, offset }, ...more]]) =>
    div(`Partition ${partition}, offset ${offset}`, more.length > 0 && ` and ${count(more.length)} more`, `: ${message}`));
  const title = tone === "critical" && strong(`${plural(letters.length, "dead letter")} left out`);
  return lines.length > 0 && notice(tone, title, lines, groups.length > MESSAGES_MAX && "…");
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
