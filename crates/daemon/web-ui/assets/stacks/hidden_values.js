// Placeholders for the values of variables in an exported compose file. Pure.

/** The export indents by two spaces, so deeper and empty lines belong to the key before them. */
const SERVICES = /^services:\n(?: [^\n]*\n|\n)*/m;
const SERVICE = /^ {2}(\S+):\n(?: {4}[^\n]*\n|\n)*/gm;
const ENVIRONMENT = /^ {4}environment:\n(?: {6}[^\n]*\n|\n)*/m;
const VARIABLE = /^ {6}("(?:[^"\\\n]|\\.)*"|[^\s"][^\n]*?|): ([^\n]+)((?:\n+ {8}[^\n]*)*)/gm;
const PLACEHOLDER = /<hidden [\w.-]+>/g;

/**
 * Returns the file with placeholders, and the value of each as one line of YAML.
 *
 * @param {string} exported
 */
export function hideValues(exported) {
  /** @type {Map<string, string>} */
  const hidden = new Map();
  const hide = (/** @type {string} */ environment, /** @type {string} */ service) =>
    environment.replace(VARIABLE, (_, name, value, block) => {
      let placeholder = `<hidden ${`${service}.${name}`.replace(/[^\w.-]/g, "")}>`;
      while (hidden.has(placeholder)) placeholder = placeholder.replace(">", "_>");
      hidden.set(placeholder, block ? JSON.stringify(block.replace(/\n {8}/g, "\n").slice(1) + (value === "|" ? "\n" : "")) : value);
      return `      ${name}: ${placeholder}`;
    });
  const file = exported.replace(SERVICES, (all) => all.replace(SERVICE, (service, name) => service.replace(ENVIRONMENT, (text) => hide(text, name))));
  return { file, hidden };
}

/**
 * Replaces the placeholders by their values. It fails for one that would be deployed as text, or with its quotes.
 *
 * @param {string} file
 * @param {Map<string, string>} hidden
 */
export function restoreValues(file, hidden) {
  return file.replace(PLACEHOLDER, (placeholder, at) => {
    const isWholeValue = /: +$/.test(file.slice(file.lastIndexOf("\n", at) + 1, at)) && /^(?: +#| *\n| *$)/.test(file.slice(at + placeholder.length));
    const value = hidden.get(placeholder);
    if (value === undefined && isWholeValue) throw new Error(`The value of ${placeholder} is unknown: enter it.`);
    if (value !== undefined && !isWholeValue) throw new Error(`${placeholder} must be a whole value, as in “NAME: ${placeholder}”.`);
    return value ?? placeholder;
  });
}
