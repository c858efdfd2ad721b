// The modal form of a change. The browser's `dialog` traps the focus, closes on Escape and returns the focus.

/** @import { Child } from "../../types/view.js" */
import { identity, report } from "../lib/api.js";
import { escaped } from "../lib/text.js";
import { button, code, dialog, div, footer, form, h2, useId, useLayoutEffect, useRef } from "../lib/view.js";
import { field, textInput, useAction, useFields } from "./fields.js";
import { failure } from "./notice.js";

/**
 * @param {object} props
 * @param {string} props.title
 * @param {string | null} props.submit The label of the button. Null if there is nothing to submit.
 * @param {(typedName: string) => Promise<unknown>} props.onSubmit
 * @param {() => void} props.onClose
 * @param {string} [props.confirm] The name that must be typed first.
 * @param {Child} props.body
 */
export function Dialog({ title, submit, onSubmit, onClose, confirm, body }) {
  const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const titleId = useId();
  const [{ typed }, bind, setFields] = useFields({ typed: "" });
  const { isPending, error, run } = useAction();
  useLayoutEffect(() => {
    const opened = element.current;
    opened?.showModal();
    return () => opened?.close();
  }, []);
  const needsName = confirm !== undefined;
  useLayoutEffect(() => {
    // A name that was typed for one preview does not confirm the next.
    setFields({ typed: "" });
    // After a preview, the focus would stay on a button that is now disabled.
    if (needsName && document.activeElement instanceof HTMLButtonElement) [...(element.current?.querySelectorAll("input") ?? [])].at(-1)?.focus();
  }, [confirm]);
  // A name that is empty or has control characters cannot be typed, so it is confirmed as it is shown.
  const name = confirm || "(empty id)";
  const isConfirmed = !needsName || typed === escaped(name);
  const send = async () => {
    const owner = identity();
    await onSubmit(confirm ?? "").catch((thrown) => {
      // Back, or a second Escape, closes even a dialog whose change is in flight.
      if (!element.current?.open) report(`${title}: ${thrown.message}`, owner);
      throw thrown;
    });
  };
  return dialog(
    // A change in flight cannot be cancelled, and its error needs a place.
    { ref: element, "aria-labelledby": titleId, onClose, onCancel: (event) => isPending && event.preventDefault() },
    form(
      {
        onSubmit: (event) => {
          event.preventDefault();
          if (submit && isConfirmed) run(send);
        },
      },
      h2({ id: titleId }, title),
      div(
        { class: "stack" },
        body,
        needsName && field(["Type ", code(name), " to confirm"], textInput(bind("typed"))),
        error && failure(error),
      ),
      footer(
        { class: "actions" },
        button({ type: "button", class: "button", disabled: isPending, onClick: onClose }, submit ? "Cancel" : "Close"),
        submit && button({ class: `button ${needsName ? "danger" : "primary"}`, disabled: !isConfirmed, "aria-busy": isPending }, submit),
      ),
    ),
  );
}
