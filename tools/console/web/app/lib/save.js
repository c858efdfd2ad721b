// Takes data out of the page: to a file or to the clipboard.

import { Failure } from "./api.js";

/**
 * @param {string} name
 * @param {BlobPart} content
 * @param {string} type
 */
export function download(name, content, type) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([content], { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** @param {string} text */
export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // A page that another host serves without TLS has no `navigator.clipboard`.
    /** @param {ClipboardEvent} event */
    const onCopy = (event) => {
      event.preventDefault();
      event.clipboardData?.setData("text/plain", text);
    };
    document.addEventListener("copy", onCopy);
    const isCopied = document.execCommand("copy");
    document.removeEventListener("copy", onCopy);
    if (!isCopied) throw new Failure("unavailable", "The browser denies access to the clipboard. Use Download instead.");
  }
}
