// Keeps the digests of images out of an edited compose file, where they would override a changed tag. Pure.

const KEY = /^( *)["']?([\w.-]+)["']?:(?: |$)/;
const IMAGE = /(: +["']?)([^\s"']+)/;

/**
 * Returns the file without digests, and the whole image reference of each service that had one.
 *
 * @param {string} exported
 */
export function hideDigests(exported) {
  /** @type {Map<string, string>} */
  const pinned = new Map();
  const file = replaceImages(exported, (service, image) => {
    // Without a tag, only the digest names the version.
    const tagged = /^([^@]+:[\w.-]+)@sha256:/.exec(image)?.[1];
    if (tagged) pinned.set(service, image);
    return tagged ?? image;
  });
  return { file, pinned };
}

/**
 * Restores the digest of each service whose image is unchanged.
 *
 * @param {string} file
 * @param {Map<string, string>} pinned
 */
export function restoreDigests(file, pinned) {
  return replaceImages(file, (service, image) => {
    const original = pinned.get(service);
    return original?.startsWith(`${image}@`) ? original : image;
  });
}

/**
 * @param {string} file
 * @param {(service: string, image: string) => string} replace
 */
function replaceImages(file, replace) {
  /** @type {{ depth: number, key: string }[]} */
  let path = [];
  return file.replace(/^.+$/gm, (line) => {
    const [, indent = "", key] = KEY.exec(line) ?? [];
    if (!key) return line;
    path = [...path.filter(({ depth }) => depth < indent.length), { depth: indent.length, key }];
    const [section, service = ""] = path.map((it) => it.key);
    if (path.length !== 3 || section !== "services" || key !== "image") return line;
    return line.replace(IMAGE, (_, start, image) => start + replace(service, image));
  });
}
