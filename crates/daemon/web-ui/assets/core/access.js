// What the user may do. The managers enforce it; pages only leave out what would be refused. Pure.

/**
 * @typedef {"admin" | "deploy" | "view"} Role
 * @typedef {{ Role: Role, User?: string, Stacks?: string[] }} Access
 */

/**
 * Returns `true` if the user may change the objects of a stack, or those outside of all stacks.
 *
 * @param {Access} access
 * @param {string} [stack]
 */
export function canChange({ Role, Stacks = [] }, stack) {
  if (Role === "view") return false;
  return Stacks.length === 0 || Stacks.some((pattern) => !!stack && matches(pattern, stack));
}

/**
 * @param {string} pattern `*` stands for any text
 * @param {string} name
 */
function matches(pattern, name) {
  const literals = pattern.split(/\*+/).map((literal) => literal.replace(/\W/g, "\\$&"));
  return new RegExp(`^${literals.join(".*")}$`).test(name);
}
