// A record's key, value or header as bytes, hex or JSON.

/** @import { Payload } from "../../types/records.js" */

const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:]+/g;
const INDENT_DEPTH_MAX = 32;

/** @param {Payload} payload */
export function bytesOf({ encoding, data }) {
  return encoding === "utf8" ? new TextEncoder().encode(data) : Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0));
}

/**
 * The payload as text, if its bytes are UTF-8.
 * @param {Payload} payload
 * @returns {Payload}
 */
export function preferText(payload) {
  try {
    return { ...payload, encoding: "utf8", data: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytesOf(payload)) };
  } catch {
    return payload;
  }
}

/** @param {Uint8Array} bytes */
export function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/**
 * Sixteen bytes a line, with their position and their printable characters.
 * @param {Uint8Array} bytes
 */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const line = bytes.subarray(at, at + 16);
    const printable = String.fromCharCode(...line.map((byte) => (byte >= 32 && byte < 127 ? byte : 46)));
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(line).padEnd(47)}  ${printable}`);
  }
  return lines.join("\n");
}

/**
 * Indents JSON without changing a token, so that big numbers, escapes and duplicate keys stay as they were produced.
 * @param {string} text
 * @returns {{ kind: "key" | "string" | "literal" | "syntax", text: string }[] | null} Null if it is not JSON.
 */
export function jsonTokens(text) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const lineBreak = () => `\n${"  ".repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  return (text.match(JSON_TOKEN) ?? []).map((token, index, tokens) => {
    if (token.startsWith('"')) return { kind: tokens[index + 1] === ":" ? "key" : "string", text: token };
    if (token === "{" || token === "[") {
      depth++;
      return { kind: "syntax", text: token + lineBreak() };
    }
    if (token === "}" || token === "]") {
      depth--;
      return { kind: "syntax", text: lineBreak() + token };
    }
    if (token === ",") return { kind: "syntax", text: token + lineBreak() };
    if (token === ":") return { kind: "syntax", text: ": " };
    return /^[{[]/.test(token) ? { kind: "syntax", text: token.replace(/\s+/, "") } : { kind: "literal", text: token };
  });
}
