// Starts the page: polls the session, and renders again whenever it or the address changes.

import { render } from "../vendor/preact.js";
import { failure, loading } from "./components/notice.js";
import { Failure, events, identity, refreshSession, session } from "./lib/api.js";
import { forgetHistory } from "./lib/history.js";
import { poll } from "./lib/poll.js";
import { setTheme } from "./lib/preferences.js";
import { div, h } from "./lib/view.js";
import { SignIn } from "./pages/sign-in.js";
import { Shell } from "./shell.js";

const SESSION_INTERVAL_MS = 5000;

/** @type {Failure | undefined} */
let startFailure;

function show() {
  const root = document.getElementById("app");
  if (root) render(view(), root);
}

function view() {
  if (!session) return div({ class: "centered" }, startFailure ? failure(startFailure) : loading());
  if (session.state === "signed_out") return h(SignIn, { session });
  // The key drops what was loaded for another user or from another cluster.
  return h(Shell, { key: identity(), session });
}

setTheme();
addEventListener("hashchange", show);
events.addEventListener("session", () => {
  forgetHistory();
  show();
});
show();
poll(async () => {
  try {
    await refreshSession();
  } catch (thrown) {
    startFailure = Failure.from(thrown);
    if (!session) show();
  }
}, SESSION_INTERVAL_MS);
