// Command lines for a POSIX shell. Pure.

/**
 * Returns the command line of `drover` with these arguments.
 *
 * @param {...string} words
 */
export function commandLine(...words) {
  return ["drover", ...words.map(quote)].join(" ");
}

/** @param {string} word */
export function quote(word) {
  return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
