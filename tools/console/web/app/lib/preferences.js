// What the browser remembers of the user's choices. Browsers can deny storage; a choice is then not saved.

/** @param {string} name */
export function saved(name) {
  try {
    return localStorage.getItem(`corelog.${name}`);
  } catch {
    return null;
  }
}

/**
 * @param {string} name
 * @param {string} value
 */
export function save(name, value) {
  try {
    localStorage.setItem(`corelog.${name}`, value);
  } catch {
    // The choice applies, but is not saved.
  }
}

/** @param {string} theme `system`, `light` or `dark`; by default the saved one. */
export function setTheme(theme = saved("theme") ?? "system") {
  document.documentElement.dataset.theme = theme;
  save("theme", theme);
}
