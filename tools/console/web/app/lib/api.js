// Requests to the node that serves the page, and the session that they belong to.

/** @import { Changes, Reads } from "../../types/routes.js" */
/** @import { ErrorResponse, Session } from "../../types/session.js" */

const TIMEOUT_MS = 30_000;

/** Dispatches `session` when the session has changed, `change` when this page has changed the cluster, and `report` for a new report. */
export const events = new EventTarget();

/** @type {Session | null} */
export let session = null;
/** The last session ended without a sign-out in this tab. */
export let hasSessionEnded = false;
/** Counts sign-ins and sign-outs. */
let sessionEpoch = 0;

/** @type {Set<{ text: string, owner: string }>} The outcomes of changes whose dialogs are gone, until the user dismisses them. */
export const reports = new Set();

export class Failure extends Error {
  /**
   * @param {string} code
   * @param {string} message
   */
  constructor(code, message) {
    super(message);
    this.code = code;
  }

  /** @param {unknown} thrown */
  static from(thrown) {
    if (thrown instanceof Failure) return thrown;
    reportError(thrown);
    return new Failure("internal", String(thrown));
  }
}

/**
 * @template {keyof Reads} Route
 * @param {Route} route
 * @param {Reads[Route][0]} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<Reads[Route][1]>}
 */
export function get(route, query, signal) {
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined);
  const text = new URLSearchParams(pairs.map(([name, value]) => [name, String(value)])).toString();
  return request("GET", text ? `${route}?${text}` : route, undefined, signal);
}

/**
 * @template {keyof Changes} Route
 * @param {Route} route
 * @param {Changes[Route][0]} body
 * @returns {Promise<Changes[Route][1]>}
 */
export async function post(route, body) {
  // A restart of the node, or a sign-in in another tab, changes the CSRF token.
  const shown = identity();
  await refreshSession();
  if (route !== "session" && identity() !== shown) {
    report("The change was not made, because this page now shows another user or another cluster.", identity());
    throw new Failure("conflict", "The user or the cluster has changed.");
  }
  const response = await request("POST", route, body);
  if (route === "session") replaceSession(response);
  else events.dispatchEvent(new Event("change"));
  return response;
}

/** Whose view of which cluster the page shows. Another tab can sign in as another user, and a tunnel can lead to another cluster. */
export function identity() {
  return JSON.stringify([session?.clusterId, session?.user]);
}

/**
 * @param {string} text
 * @param {string} owner The `identity` to which it is shown.
 */
export function report(text, owner) {
  reports.add({ text, owner });
  events.dispatchEvent(new Event("report"));
}

export async function refreshSession() {
  const epoch = sessionEpoch;
  const next = await get("session", {});
  if (epoch !== sessionEpoch) return;
  if (next.state !== session?.state) hasSessionEnded = session?.state === "signed_in" && next.state === "signed_out";
  setSession(next);
}

export async function signOut() {
  await refreshSession();
  replaceSession(await request("DELETE", "session", {}));
}

/**
 * Outdates the refreshes that are in flight.
 * @param {Session} next
 */
function replaceSession(next) {
  sessionEpoch++;
  hasSessionEnded = false;
  setSession(next);
}

/** @param {Session} next */
function setSession(next) {
  const isSame = JSON.stringify(next) === JSON.stringify(session);
  session = next;
  if (!isSame) events.dispatchEvent(new Event("session"));
}

/**
 * @param {string} method
 * @param {string} url
 * @param {object} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>} The callers give it the type of their route.
 */
async function request(method, url, body, signal) {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const [code, doubt] = body && url !== "session" ? ["in_doubt", " The change may have been made. Look for it before you repeat it."] : ["unavailable", ""];
  let response, text;
  try {
    response = await fetch(`api/${url}`, {
      method,
      headers: body ? { "Content-Type": "application/json", "X-CSRF-Token": session?.csrfToken ?? "" } : {},
      body: body && JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    });
    text = await response.text();
  } catch {
    throw new Failure(code, `The node that serves this console does not respond.${doubt}`);
  }
  /** @type {Partial<ErrorResponse> | undefined} */
  let parsed;
  try {
    parsed = JSON.parse(text);
  } catch {
    // A proxy's error page.
  }
  if (parsed?.error?.code) {
    if (parsed.error.code === "unauthenticated" && url !== "session") await refreshSession();
    throw new Failure(parsed.error.code, parsed.error.message);
  }
  if (!response.ok || !parsed) throw new Failure(code, `Unexpected response with HTTP status ${response.status}.${doubt}`);
  return parsed;
}
