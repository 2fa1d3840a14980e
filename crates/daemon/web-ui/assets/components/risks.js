// The risks that the user of a dialog accepts. Pure.

const ACCEPT_LABEL = "drover.accept_risks";

/**
 * Returns the risks that an error advises to accept, so that a dialog can offer the same.
 *
 * @param {string} error
 */
export function advisedRisks(error) {
  return [...error.matchAll(/--accept-risk ([a-z,-]*[a-z])/g)].flatMap(([, names]) => names.split(","));
}

/**
 * Returns a specification that accepts further risks, for a dry run.
 *
 * @template {{ Labels?: Record<string, string> }} T
 * @param {T} spec
 * @param {string[]} risks
 * @returns {T}
 */
export function withAcceptances(spec, risks) {
  if (risks.length === 0) return spec;
  return { ...spec, Labels: { ...spec.Labels, [ACCEPT_LABEL]: [spec.Labels?.[ACCEPT_LABEL] ?? [], risks].flat().join(",") } };
}
