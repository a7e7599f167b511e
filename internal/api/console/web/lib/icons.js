// Line icons on a grid of 16 by 16.

import { svg } from "./dom.js";

const RING = "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5z";
const PATHS = {
  check: `${RING}M5.4 8.2l1.8 1.8 3.4-3.8`,
  warning: "M8 2l6.4 11.5H1.6zM8 6.5v3M8 11.6v.01",
  error: `${RING}M8 4.8v3.7M8 11v.01`,
  info: `${RING}M8 7.5v3.7M8 5v.01`,
  copy: "M5.5 5.5h8v8h-8zM10.5 3v-.5h-8v8H3",
  plus: "M8 3v10M3 8h10",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.4 10.4l3.1 3.1",
  send: "M14 2L2 6.8l4.8 2.4L9.2 14zM6.8 9.2L14 2",
  pause: "M5.5 3v10M10.5 3v10",
  play: "M4.5 2.8v10.4L13 8z",
  trash: "M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.6 9h6.8l.6-9",
  redo: "M13.3 9.5A5.5 5.5 0 1 1 12.6 5M13.2 2v3.4H9.8",
  close: "M4 4l8 8M12 4l-8 8",
};

/** @typedef {keyof typeof PATHS} IconName */

/**
 * Returns a decorative icon in the colour of the text.
 * @param {IconName} name
 */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": true }, svg("path", { d: PATHS[name] }));
}
