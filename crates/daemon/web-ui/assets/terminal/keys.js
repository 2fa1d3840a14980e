// What keys and pasted text send to a terminal. Pure.

/** The sequences of special keys (xterm). */
const KEYS = /** @type {Record<string, string>} */ ({
  Enter: "\r",
  Backspace: "\x7f",
  Tab: "\t",
  Escape: "\x1b",
  Delete: "\x1b[3~",
  Insert: "\x1b[2~",
  PageUp: "\x1b[5~",
  PageDown: "\x1b[6~",
  F1: "\x1bOP",
  F2: "\x1bOQ",
  F3: "\x1bOR",
  F4: "\x1bOS",
  F5: "\x1b[15~",
  F6: "\x1b[17~",
  F7: "\x1b[18~",
  F8: "\x1b[19~",
  F9: "\x1b[20~",
  F10: "\x1b[21~",
});
const CURSOR_KEYS = /** @type {Record<string, string>} */ ({
  ArrowUp: "A",
  ArrowDown: "B",
  ArrowRight: "C",
  ArrowLeft: "D",
  Home: "H",
  End: "F",
});

/**
 * Returns what a key sends; `undefined` for text, which arrives as input, and for the keys of the browser.
 *
 * @param {Pick<KeyboardEvent, "key" | "ctrlKey" | "altKey" | "metaKey" | "shiftKey">} event
 * @param {boolean} hasApplicationCursor
 */
export function sequence({ key, ctrlKey, altKey, metaKey, shiftKey }, hasApplicationCursor) {
  // Ctrl+Shift+V and Shift+Insert paste. Windows reports AltGr as Ctrl+Alt.
  if (metaKey || (ctrlKey && (shiftKey || altKey)) || (shiftKey && key === "Insert")) return undefined;
  if (key in CURSOR_KEYS) return `\x1b${ctrlKey ? "[1;5" : hasApplicationCursor ? "O" : "["}${CURSOR_KEYS[key]}`;
  if (key === "Tab" && shiftKey) return "\x1b[Z";
  if (key in KEYS) return KEYS[key];
  if (ctrlKey && /^[ @-_a-z]$/.test(key)) return String.fromCharCode(key.charCodeAt(0) & 31);
  // The Option key of macOS types other characters.
  return altKey && /^[\w.]$/.test(key) ? `\x1b${key}` : undefined;
}

/**
 * Returns pasted text without control characters, which could end the brackets and run a command.
 *
 * @param {string} text
 * @param {boolean} isBracketed
 */
export function pasted(text, isBracketed) {
  const lines = text.replace(/\r?\n/g, "\r").replace(/(?![\t\r])\p{Cc}/gu, "");
  return isBracketed ? `\x1b[200~${lines}\x1b[201~` : lines;
}
