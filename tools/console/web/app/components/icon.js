import { path, svg } from "../lib/view.js";

/** Strokes on a grid of 16 by 16. */
const PATHS = {
  overview: "M1.5 8.5h3l2-5.5 3 10 2-4.5h3",
  brokers: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1",
  cores: "M4 4h8v8H4zM6.5 1.5V4M9.5 1.5V4M6.5 12v2.5M9.5 12v2.5M1.5 6.5H4M1.5 9.5H4M12 6.5h2.5M12 9.5h2.5",
  "slow-requests": "M8 14.5a5.5 5.5 0 1 0 0-11 5.5 5.5 0 0 0 0 11M8 6v3l2 1.5M6.5 1.5h3",
  clients: "M3 3h10v7.5H3zM1.5 13h13",
  topics: "M2.5 4h8M2.5 8h11M2.5 12h6",
  groups: "M6 7.5a2.25 2.25 0 1 0 0-4.5 2.25 2.25 0 0 0 0 4.5M1.5 13.5c0-4.5 9-4.5 9 0M10.5 3.2a2.2 2.2 0 0 1 0 4.2M12.5 10.2c1.2.6 2 1.7 2 3.3",
  transactions: "M2.5 5h11l-3-3M13.5 11h-11l3 3",
  access: "M3.5 7h9v7h-9zM5.5 7V4.5a2.5 2.5 0 0 1 5 0V7",
  warning: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1",
  info: "M8 14.5a6.5 6.5 0 1 0 0-13 6.5 6.5 0 0 0 0 13M8 7.5V11M8 5v.1",
  check: "M8 14.5a6.5 6.5 0 1 0 0-13 6.5 6.5 0 0 0 0 13M5.2 8.2l2 2 3.6-4.2",
  expand: "M6 4l4 4-4 4",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return svg({ class: "icon", viewBox: "0 0 16 16", "aria-hidden": true }, path({ d: PATHS[name] }));
}
