// Functions that build elements: `div({ class: "x" }, ...children)`, where the attributes may be left out.
// Every string child and every title passes through text.js, so a page cannot forget to.

/** @import { ComponentChildren, JSX, VNode } from "preact" */
/** @import { Child } from "../../types/view.js" */
import { h, isValidElement } from "../../vendor/preact.js";
import { escaped, runs } from "./text.js";

export { Fragment, h } from "../../vendor/preact.js";
export { useErrorBoundary, useId, useLayoutEffect, useRef, useState } from "../../vendor/hooks.js";

/** A string with more runs is escaped without marks, which bounds the elements of one record. */
const RUNS_MAX = 200;

/**
 * @template {keyof JSX.IntrinsicElements} Name
 * @param {Name} name
 * @returns {(first?: JSX.IntrinsicElements[Name] | Child, ...children: Child[]) => VNode}
 */
function tag(name) {
  return (first, ...children) => {
    const hasAttributes = typeof first === "object" && first !== null && !Array.isArray(first) && !isValidElement(first);
    /** @type {Record<string, unknown>} */
    const attributes = hasAttributes ? { ...first } : {};
    if (typeof attributes.title === "string") attributes.title = escaped(attributes.title);
    const all = hasAttributes || first === undefined ? children : [/** @type {Child} */ (first), ...children];
    return /** @type {VNode} */ (h(/** @type {string} */ (name), attributes, ...all.map(visible)));
  };
}

/**
 * @param {Child} child
 * @returns {ComponentChildren}
 */
function visible(child) {
  if (Array.isArray(child)) return child.map(visible);
  if (typeof child !== "string") return child;
  const parts = runs(child);
  if (parts.length === 1 || parts.length > RUNS_MAX) return parts.join("");
  return parts.map((part, index) => (index % 2 === 0 ? part : h("span", { class: "escape" }, part)));
}

/**
 * For a `pre`: keeps line breaks and tabs, which are escaped everywhere else.
 * @param {string} text
 */
export function multiline(text) {
  const parts = text.split(/([\n\t]+)/);
  const isMarked = parts.length <= RUNS_MAX;
  const shown = parts.map((part, index) => (index % 2 === 1 ? part : isMarked ? visible(part) : escaped(part)));
  return h("span", null, isMarked ? shown : shown.join(""));
}

export const a = tag("a");
export const aside = tag("aside");
export const button = tag("button");
export const code = tag("code");
export const dd = tag("dd");
export const details = tag("details");
export const dialog = tag("dialog");
export const div = tag("div");
export const dl = tag("dl");
export const dt = tag("dt");
export const footer = tag("footer");
export const form = tag("form");
export const h1 = tag("h1");
export const h2 = tag("h2");
export const h3 = tag("h3");
export const header = tag("header");
export const img = tag("img");
export const input = tag("input");
export const label = tag("label");
export const li = tag("li");
export const main = tag("main");
export const nav = tag("nav");
export const ol = tag("ol");
export const option = tag("option");
export const p = tag("p");
export const path = tag("path");
export const pre = tag("pre");
export const section = tag("section");
export const select = tag("select");
export const span = tag("span");
export const strong = tag("strong");
export const summary = tag("summary");
export const svg = tag("svg");
export const table = tag("table");
export const tbody = tag("tbody");
export const td = tag("td");
export const textarea = tag("textarea");
export const th = tag("th");
export const thead = tag("thead");
export const tr = tag("tr");
export const ul = tag("ul");
