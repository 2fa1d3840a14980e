// Values of environment variables, which are hidden until the user asks for them. Others may see the screen.

import { element } from "../core/dom.js";

const HIDDEN = "••••••";

/** One choice for a page and its dialogs. Another page resets it. */
export const variableValues = { areShown: false, onChange: () => {} };

/** @param {string} value */
export function shownValue(value) {
  return variableValues.areShown ? value : HIDDEN;
}

/** @param {string} entry `NAME=VALUE` */
export function shownVariable(entry) {
  return variableValues.areShown ? entry : entry.replace(/=[^]*/, `=${HIDDEN}`);
}

export function valuesButton() {
  const onclick = () => {
    variableValues.areShown = !variableValues.areShown;
    variableValues.onChange();
  };
  return element("div", { key: "values" }, element("button", { type: "button", class: "small", onclick }, variableValues.areShown ? "Hide values" : "Show values"));
}
