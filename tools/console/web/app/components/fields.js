// Form controls.

/** @import { Child } from "../../types/view.js" */
import { Failure, session } from "../lib/api.js";
import { filter, param } from "../lib/location.js";
import { escaped } from "../lib/text.js";
import { button, div, input, label, option, select, span, textarea, useLayoutEffect, useRef, useState } from "../lib/view.js";

const SEARCH_DELAY_MS = 200;

/** @typedef {{ value: string, onInput: (event: { currentTarget: { value: string } }) => void }} Binding */

/**
 * The text of a form's fields, a function that binds a control to one of them, and one that replaces them all.
 * @template {Record<string, string>} Values
 * @param {Values} initial
 * @returns {[Values, (name: keyof Values) => Binding, (values: Values) => void]}
 */
export function useFields(initial) {
  const [values, setValues] = useState(initial);
  return [
    values,
    (name) => ({
      value: values[name],
      onInput: ({ currentTarget: { value } }) => setValues((earlier) => ({ ...earlier, [name]: value })),
    }),
    setValues,
  ];
}

/** Runs what a form or button does, one at a time, and keeps its failure. */
export function useAction() {
  const [state, setState] = useState(/** @type {{ isPending?: boolean, error?: Failure }} */ ({}));
  /** @param {() => Promise<unknown>} action */
  const run = async (action) => {
    if (state.isPending) return;
    setState({ isPending: true });
    try {
      await action();
      setState({});
    } catch (thrown) {
      setState({ error: Failure.from(thrown) });
    }
  };
  return { ...state, run };
}

/**
 * @param {Child} name
 * @param {Child} control
 * @param {Child} [hint]
 */
export function field(name, control, hint) {
  return div({ class: "field" }, label(span(name), control), hint && span({ class: "muted" }, hint));
}

/**
 * @param {Binding} binding
 * @param {{ class?: string, required?: boolean, placeholder?: string, pattern?: string, title?: string, autofocus?: boolean }} [attributes]
 */
export function textInput(binding, attributes) {
  return input({ type: "text", autocomplete: "off", autocapitalize: "off", spellcheck: false, ...binding, ...attributes });
}

/**
 * @param {Binding} binding
 * @param {{ min: number, max?: number, required?: boolean, placeholder?: string }} attributes
 */
export function numberInput(binding, attributes) {
  return input({ type: "number", max: 2 ** 31 - 1, ...binding, ...attributes });
}

/**
 * Local time; `new Date(value)` reads it.
 * @param {Binding} binding
 */
export function timeInput(binding) {
  return input({ type: "datetime-local", step: 0.001, required: true, max: "9999-12-31T23:59", ...binding });
}

/**
 * @param {Binding} binding
 * @param {{ rows: number, placeholder?: string, required?: boolean }} attributes
 */
export function textArea(binding, attributes) {
  return textarea({ spellcheck: false, ...binding, ...attributes });
}

/**
 * @param {Binding & { "aria-label"?: string }} binding
 * @param {[value: string, label: string][]} options
 */
export function choice(binding, options) {
  return select(binding, options.map(([value, text]) => option({ value }, escaped(text))));
}

/**
 * @param {string} name
 * @param {boolean} checked
 * @param {(checked: boolean) => void} onChange
 */
export function checkbox(name, checked, onChange) {
  return label({ class: "checkbox" }, input({ type: "checkbox", checked, onChange: (event) => onChange(event.currentTarget.checked) }), name);
}

/**
 * @param {string} text
 * @param {() => void} onClick
 * @param {string} [look]
 */
export function actionButton(text, onClick, look = "") {
  return button({ type: "button", class: `button ${look}`, onClick }, text);
}

/**
 * A button that is there only if the node allows changes.
 * @type {(...parameters: Parameters<typeof actionButton>) => Child}
 */
export const changeButton = (...parameters) => session?.changesAllowed && actionButton(...parameters);

/**
 * Edits the `search` parameter of the address.
 * @param {{ label: string }} props
 */
export function Search({ label: name }) {
  const applied = param("search") ?? "";
  const [draft, setDraft] = useState(/** @type {string | null} */ (null));
  const timer = useRef(0);
  useLayoutEffect(() => {
    if (timer.current === 0) setDraft(null);
  }, [applied]);
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  return input({
    type: "search",
    class: "search",
    placeholder: name,
    "aria-label": name,
    spellcheck: false,
    value: draft ?? applied,
    onInput: ({ currentTarget: { value } }) => {
      setDraft(value);
      clearTimeout(timer.current);
      timer.current = setTimeout(() => {
        timer.current = 0;
        filter({ search: value });
      }, SEARCH_DELAY_MS);
    },
  });
}

/** @param {string} text Empty for the default. */
export function optionalNumber(text) {
  return text === "" ? undefined : Number(text);
}

/**
 * Reads one `name=value` a line.
 * @param {string} text
 * @returns {[name: string, value: string][]}
 */
export function parsePairs(text) {
  return text.split("\n").filter((line) => line.trim() !== "").map((line) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Failure("invalid", `Expected name=value, but found "${line}".`);
    return [line.slice(0, at).trim(), line.slice(at + 1)];
  });
}
