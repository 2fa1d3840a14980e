// A shell in a container. The node emulates the terminal, and this page displays its screen.

import { openDialog } from "../components/dialog.js";
import { apiUrl } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { pasted, sequence } from "./keys.js";
import { TerminalScreen } from "./screen.js";

/** The key code of events that an input method handles. Safari ends the composition before them. */
const COMPOSITION_KEY = 229;

/**
 * Opens a terminal in the container of a task.
 *
 * @param {string} task
 * @param {string} name
 */
export function openTerminal(task, name) {
  const socket = new WebSocket(apiUrl(`/containers/${task}/terminal`).href.replace(/^http/, "ws"));
  const send = (/** @type {unknown} */ message) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(message));
  let status = "Connecting…";
  const onClose = () => {
    observer.disconnect();
    socket.close();
  };
  const dialog = openDialog(`Terminal in ${name}`, ({ close }) => content(task, name, status, close), { className: "terminal-dialog", onClose });
  const screen = new TerminalScreen(/** @type {HTMLElement} */ (document.querySelector("dialog[open] .terminal")));
  const observer = new ResizeObserver(() => send({ Resize: screen.size() }));
  socket.onopen = () => {
    status = "Ctrl+Shift+X closes";
    dialog.refresh();
    observer.observe(screen.frame);
    screen.field.focus();
  };
  socket.onclose = ({ wasClean }) => {
    // Browsers do not tell why a WebSocket was refused.
    status = wasClean ? "The shell has ended" : screen.latest ? "The connection was lost" : "No shell could be started; the command below says why";
    screen.field.readOnly = true;
    dialog.refresh();
  };
  socket.onmessage = ({ data }) => screen.apply(JSON.parse(data));
  const type = (/** @type {string} */ text) => {
    send({ Input: text });
    screen.scrollToEnd();
  };
  handleText(screen, type);
  screen.frame.onkeydown = (event) => handleKey(event, screen, type, dialog.close);
}

/**
 * @param {string} task
 * @param {string} name
 * @param {string} status
 * @param {() => void} close
 */
function content(task, name, status, close) {
  const title = element("div", { class: "heading" }, element("h2", {}, name), element("span", { class: "muted", role: "status" }, status));
  return [
    element("div", { class: "page-head" }, title, element("button", { onclick: close }, "Close")),
    element("div", { class: "terminal", managed: true, tabindex: -1 }),
    element("code", { class: "muted" }, commandLine("exec", "-it", task, "sh")),
  ];
}

/**
 * Takes text from keyboards, input methods and the clipboard.
 *
 * @param {TerminalScreen} screen
 * @param {(text: string) => void} type
 */
function handleText(screen, type) {
  const { field, frame } = screen;
  const flush = () => {
    field.classList.remove("composing");
    if (field.value) type(field.value.replaceAll("\n", "\r"));
    field.value = "";
  };
  field.addEventListener("compositionstart", () => field.classList.add("composing"));
  field.addEventListener("compositionend", flush);
  field.addEventListener("input", () => !field.classList.contains("composing") && flush());
  frame.addEventListener("paste", (event) => {
    event.preventDefault();
    type(pasted(event.clipboardData?.getData("text") ?? "", !!screen.latest?.BracketedPaste));
  });
  frame.addEventListener("click", () => !hasSelection() && field.focus({ preventScroll: true }));
}

/**
 * @param {KeyboardEvent} event
 * @param {TerminalScreen} screen
 * @param {(text: string) => void} type
 * @param {() => void} close
 */
function handleKey(event, { frame, field, latest }, type, close) {
  const { key, ctrlKey, metaKey, shiftKey } = event;
  const isCopying = hasSelection() && (["Control", "Meta", "Shift"].includes(key) || (key === "c" && (ctrlKey || metaKey)));
  if (isCopying || event.isComposing || event.keyCode === COMPOSITION_KEY) return;
  field.focus({ preventScroll: true });
  const input = sequence(event, !!latest?.ApplicationCursor);
  if (ctrlKey && shiftKey && key.toUpperCase() === "X") close();
  else if (shiftKey && key.startsWith("Page")) frame.scrollBy(0, frame.clientHeight * (key === "PageUp" ? -0.9 : 0.9));
  else if (input !== undefined && !field.readOnly) type(input);
  else return;
  // This also keeps Escape from closing the dialog.
  event.preventDefault();
}

function hasSelection() {
  return !!getSelection()?.toString();
}
