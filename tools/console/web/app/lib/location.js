// The address holds all state of a view, as `#/segment/segment?name=value`, so that every view is a link.

/** @typedef {Record<string, string | number | null | undefined>} Params Empty values are left out. */

export function segments() {
  return split()[0].split("/").slice(1).map(decode);
}

/** @param {string} name */
export function param(name) {
  return new URLSearchParams(split()[1]).get(name) ?? undefined;
}

/** @param {string} name */
export function numberParam(name) {
  const text = param(name) ?? "";
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/**
 * @template {string} Choice
 * @param {string} name
 * @param {readonly Choice[]} choices The first is the default.
 */
export function choiceParam(name, choices) {
  return choices.find((choice) => choice === param(name)) ?? choices[0];
}

/**
 * @param {string[]} path
 * @param {Params} [params]
 */
export function href(path, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (value !== null && value !== undefined && value !== "") query.set(name, String(value));
  }
  return `#/${path.map(encodeURIComponent).join("/")}${query.size > 0 ? `?${query}` : ""}`;
}

/**
 * The current view with other parameters.
 * @param {Params} changes
 */
export function hrefWith(changes) {
  return href(segments(), { ...params(), ...changes });
}

export function params() {
  return Object.fromEntries(new URLSearchParams(split()[1]));
}

/**
 * Changes a filter: returns to the first page, and adds no entry to the browser's history.
 * @param {Params} changes
 */
export function filter(changes) {
  location.replace(hrefWith({ skip: null, ...changes }));
}

function split() {
  const at = location.hash.indexOf("?");
  return at < 0 ? [location.hash, ""] : [location.hash.slice(0, at), location.hash.slice(at + 1)];
}

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
