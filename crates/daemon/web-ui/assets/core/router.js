// Addresses of pages: `#/SECTION/NAME/TAB?QUERY`. Pure.

/** @typedef {{ section: string, name: string, tab: string, query: Record<string, string> }} Route */

/**
 * Returns the address of a page. Empty parameters are left out.
 *
 * @param {string} section
 * @param {Record<string, string>} [query]
 */
export function href(section, name = "", tab = "", query = {}) {
  const path = [section, name, tab].map(encodeURIComponent).join("/").replace(/\/+$/, "");
  const parameters = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  return `#/${path}${parameters && `?${parameters}`}`;
}

/**
 * @param {string} hash
 * @returns {Route}
 */
export function parseRoute(hash) {
  const [path, ...query] = hash.replace(/^#\/?/, "").split("?");
  const [section, name = "", tab = ""] = path.split("/").map(decode);
  return { section, name, tab, query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
