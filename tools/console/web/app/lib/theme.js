// The theme that the user chose: `system`, `light` or `dark`. Browsers can deny storage; the choice then lasts for the tab.

const KEY = "corelog.theme";

export function savedTheme() {
  try {
    return localStorage.getItem(KEY) ?? "system";
  } catch {
    return "system";
  }
}

/** @param {string} theme */
export function setTheme(theme) {
  document.documentElement.dataset.theme = theme;
  try {
    localStorage.setItem(KEY, theme);
  } catch {
    // The theme is set, but not saved.
  }
}
