// Starts the page: gets the session, and renders again whenever it or the address changes.

import { render } from "../vendor/preact.js";
import { failure, loading } from "./components/notice.js";
import { Failure, events, refreshSession, session } from "./lib/api.js";
import { forgetHistory } from "./lib/history.js";
import { poll } from "./lib/poll.js";
import { savedTheme, setTheme } from "./lib/theme.js";
import { div, h } from "./lib/view.js";
import { SignIn } from "./pages/sign-in.js";
import { Shell } from "./shell.js";

const RETRY_MS = 2000;

/** @type {Failure | undefined} */
let startFailure;

function show() {
  const root = document.getElementById("app");
  if (root) render(view(), root);
}

function view() {
  if (!session) return div({ class: "centered" }, startFailure ? failure(startFailure) : loading());
  if (session.state === "signed_out") return h(SignIn, { session });
  // The key drops what an earlier user has loaded.
  return h(Shell, { key: session.user, session });
}

setTheme(savedTheme());
addEventListener("hashchange", show);
events.addEventListener("session", () => {
  forgetHistory();
  show();
});
show();
const stop = poll(async () => {
  try {
    await refreshSession();
    stop();
  } catch (thrown) {
    startFailure = Failure.from(thrown);
    show();
  }
}, RETRY_MS);
