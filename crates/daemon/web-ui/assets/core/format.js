// Numbers and times as text. Pure.

const BINARY_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/**
 * Returns a number with about three digits.
 *
 * @param {number} value
 */
export function number(value) {
  if (value >= 1000) return Math.round(value).toLocaleString("en");
  return value >= 100 ? value.toFixed(0) : value >= 10 ? value.toFixed(1) : value.toFixed(2);
}

/** @param {number} value */
export function bytes(value) {
  let unit = 0;
  while (value >= 1024 && unit < BINARY_UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 || value >= 100 ? value.toFixed(0) : value.toFixed(1)} ${BINARY_UNITS[unit]}`;
}

/**
 * Returns a size as the lists of the command line print it.
 *
 * @param {number} value
 */
export function decimalBytes(value) {
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${Number(value.toPrecision(3))}${units[unit]}`;
}

/**
 * Returns the time that has passed, in its largest unit.
 *
 * @param {number} milliseconds
 */
export function duration(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  for (const [unit, length] of /** @type {[string, number][]} */ ([["d", 86400], ["h", 3600], ["min", 60]])) {
    if (seconds >= length) return `${Math.floor(seconds / length)} ${unit}`;
  }
  return `${seconds} s`;
}

/**
 * Returns the local time of day.
 *
 * @param {number} milliseconds since 1970-01-01 UTC
 */
export function timeOfDay(milliseconds) {
  return new Date(milliseconds).toLocaleTimeString("en-GB");
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function plural(count, noun) {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Returns an image without its digest, which is for machines.
 *
 * @param {string} reference
 */
export function image(reference) {
  return reference.split("@")[0];
}

/** @param {number} value */
export function count(value) {
  return value.toLocaleString("en");
}

/**
 * Returns the local date and time.
 *
 * @param {number} milliseconds since 1970-01-01 UTC
 */
export function dateTime(milliseconds) {
  const local = new Date(milliseconds - new Date(milliseconds).getTimezoneOffset() * 60000);
  return Number.isNaN(local.getTime()) ? "–" : local.toISOString().slice(0, 19).replace("T", " ");
}

/** Returns the name of the zone in which all times are shown. */
export function timeZone() {
  return Intl.DateTimeFormat().resolvedOptions().timeZone;
}

/**
 * Returns "5 min ago" or "in 5 min".
 *
 * @param {number} milliseconds since 1970-01-01 UTC
 */
export function ago(milliseconds, now = Date.now()) {
  return milliseconds > now + 1000 ? `in ${duration(milliseconds - now)}` : `${duration(now - milliseconds)} ago`;
}

/** Orders text with numbers by their value: `web.2` precedes `web.10`. */
export const compareText = new Intl.Collator("en", { numeric: true }).compare;

/** @param {Uint8Array} content */
export function base64(content) {
  return btoa(Array.from(content, (byte) => String.fromCharCode(byte)).join(""));
}

/** @param {number} seconds */
export function latency(seconds) {
  return seconds < 1 ? `${number(seconds * 1000)} ms` : `${number(seconds)} s`;
}
