// Controls of forms, each of which edits a property of an object.

import { element } from "../core/dom.js";

/**
 * Returns the properties that connect an `input` or a `textarea` to a text.
 *
 * @template {string} K
 * @param {Record<K, string>} values
 * @param {K} name
 */
export function bind(values, name) {
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => void (values[name] = target.value);
  return { name, value: values[name], autocomplete: "off", autocapitalize: "off", spellcheck: "false", oninput };
}

/**
 * @param {string} label
 * @param {import("../core/dom.js").Properties} properties
 */
export function field(label, properties, tag = "input") {
  return element("label", {}, label, element(tag, properties));
}

/**
 * @template {string} K
 * @param {string} label
 * @param {Record<K, boolean>} values
 * @param {K} name
 */
export function checkbox(label, values, name) {
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => void (values[name] = target.checked);
  return element("label", { class: "inline" }, element("input", { type: "checkbox", name, checked: values[name], oninput }), label);
}
