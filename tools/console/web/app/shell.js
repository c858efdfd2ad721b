// The frame around every page: navigation, the user and the theme.

/** @import { Session } from "../types/session.js" */
import { actionButton, choice, useAction } from "./components/fields.js";
import { icon } from "./components/icon.js";
import { badge, clipped, inline, muted } from "./components/marks.js";
import { failure, loading, notice } from "./components/notice.js";
import { events, identity, reports, signOut } from "./lib/api.js";
import { sentence } from "./lib/format.js";
import { href, segments } from "./lib/location.js";
import { useClusterPermissions } from "./lib/permissions.js";
import { setTheme } from "./lib/preferences.js";
import { escaped } from "./lib/text.js";
import { a, aside, div, footer, h, img, main, nav, useErrorBoundary, useLayoutEffect, useRef, useState } from "./lib/view.js";
import { keepSampling } from "./pages/overview/samples.js";
import { SECTIONS, homeSection, route } from "./routes.js";

/** @param {{ session: Session }} props */
export function Shell({ session }) {
  const may = useClusterPermissions();
  const [first, name, tab] = segments();
  const section = first || homeSection();
  const place = JSON.stringify([section, name]);
  const content = useRef(/** @type {HTMLElement | null} */ (null));
  const shownPlace = useRef(place);
  useLayoutEffect(() => {
    document.title = escaped([name, titleOf(section), "Corelog"].filter(Boolean).join(" · "));
    if (shownPlace.current === place) return;
    shownPlace.current = place;
    content.current?.focus({ preventScroll: true });
    if (section !== "manual" || !tab) scrollTo(0, 0);
  }, [place]);
  const needsSamples = section !== "overview" && session.state !== "unsupported" && may("DESCRIBE");
  useLayoutEffect(() => (needsSamples ? keepSampling() : undefined), [needsSamples]);

  const allowed = SECTIONS.filter(({ needsDescribe }) => !needsDescribe || may("DESCRIBE"));
  const links = allowed.filter(({ needsBroker }) => !needsBroker || session.state !== "controller").map(({ name: to }) =>
    a({ href: href([to]), "aria-current": to === section ? "page" : undefined }, icon(to), titleOf(to)),
  );
  return div(
    { class: "shell" },
    actionButton("Skip to content", () => content.current?.focus(), "skip"),
    aside(
      a({ class: "brand", href: "#/" }, img({ src: "logo.svg", alt: "" }), "Corelog"),
      nav({ "aria-label": "Sections" }, !may.isPending && links),
      h(Footer, { session }),
    ),
    main(
      { ref: content, tabIndex: -1, class: "stack" },
      h(Reports, {}),
      session.notice && notice("info", session.notice),
      session.state !== "unsupported" && (may.isPending ? loading() : h(Boundary, { key: place, section, name, tab })),
    ),
  );
}

/** @param {string} section */
function titleOf(section) {
  return sentence(section.replaceAll("-", " "));
}

function Reports() {
  const [, render] = useState({});
  useLayoutEffect(() => {
    const stop = new AbortController();
    events.addEventListener("report", () => render({}), { signal: stop.signal });
    return () => stop.abort();
  }, []);
  const own = [...reports].filter(({ owner }) => owner === identity());
  return own.map((it) => notice("critical", it.text, " ", actionButton("Dismiss", () => reports.delete(it) && render({}), "small")));
}

/**
 * Keeps the navigation working if a page throws.
 * @param {{ section: string, name?: string, tab?: string }} props
 */
function Boundary({ section, name, tab }) {
  const [thrown] = useErrorBoundary((error) => reportError(error));
  return thrown ? notice("critical", `This page cannot be shown: ${thrown}`) : route(section, name, tab);
}

/** @param {{ session: Session }} props */
function Footer({ session }) {
  const [theme, showTheme] = useState(document.documentElement.dataset.theme ?? "system");
  useLayoutEffect(() => setTheme(theme), [theme]);
  const { error, run } = useAction();
  return footer(
    session.user !== null && div({ class: "user" }, clipped(session.user), actionButton("Sign out", () => run(signOut), "small")),
    error && failure(error),
    choice({ value: theme, onInput: (event) => showTheme(event.currentTarget.value), "aria-label": "Theme" }, [
      ["system", "System theme"],
      ["light", "Light theme"],
      ["dark", "Dark theme"],
    ]),
    div(
      { class: "about" },
      inline(a({ href: href(["manual", "console.md"]) }, "Manual"), !session.changesAllowed && badge("Read-only")),
      muted(`Node ${session.nodeId} · ${session.version}`),
    ),
  );
}
