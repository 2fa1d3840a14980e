// Saves a log as a text file.

import { count } from "../core/format.js";
import { plainText } from "./ansi.js";
import { LogBuffer } from "./log_buffer.js";
import { PAGE_LINES } from "./selection.js";

/** A file has as many lines as this many pages. */
export const DOWNLOAD_PAGES = 100;
/** The time that the browser has to read the file. */
const URL_LIFETIME_MS = 60000;

/**
 * Returns the text of the file, which begins with a note for everything that it lacks.
 *
 * @param {AsyncIterable<import("./log_stream.js").LogLine[]>} batches
 * @param {number} tail the requested number of lines per replica
 * @param {(task: string) => string} taskName
 */
export async function logText(batches, tail, taskName) {
  const buffer = new LogBuffer(DOWNLOAD_PAGES * PAGE_LINES);
  for await (const lines of batches) buffer.add(lines);
  const [lines, notes] = [buffer.lines(), [...buffer.warnings]];
  if (buffer.isFull) notes.push(`only the last ${count(lines.length)} lines; drover service logs prints all`);
  if (tail < buffer.capacity) notes.push(`at most ${count(tail)} lines of each replica`);
  return [...notes.map((note) => `# ${note}\n`), ...lines.map(({ time, task, text }) => `${time} ${taskName(task)} ${plainText(text)}\n`)].join("");
}

/**
 * @param {string} name
 * @param {string} text
 */
export function saveFile(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), URL_LIFETIME_MS);
}
