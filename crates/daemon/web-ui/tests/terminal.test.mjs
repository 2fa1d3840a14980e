import assert from "node:assert/strict";
import test from "node:test";

import { pasted, sequence } from "../assets/terminal/keys.js";
import { color } from "../assets/terminal/screen.js";

test("keys send the sequences of a terminal, and leave text to the input field", () => {
  for (const [event, expected] of [
    [{ key: "Enter" }, "\r"],
    [{ key: "ArrowUp" }, "\x1b[A"],
    [{ key: "F10" }, "\x1b[21~"],
    [{ key: "c", ctrlKey: true }, "\x03"],
    [{ key: "x", altKey: true }, "\x1bx"],
    [{ key: "ü" }, undefined],
    [{ key: "@", ctrlKey: true, altKey: true }, undefined],
    [{ key: "V", ctrlKey: true, shiftKey: true }, undefined],
  ]) {
    assert.equal(sequence(event, false), expected, event.key);
  }
  assert.equal(sequence({ key: "ArrowUp" }, true), "\x1bOA");
});

test("pasted text cannot leave its brackets", () => {
  assert.equal(pasted("a\x1b[201~\r\n\tb", true), "\x1b[200~a[201~\r\tb\x1b[201~");
});

test("colors come from the palette", () => {
  assert.deepEqual(["1", "#010203", "16", "255", ""].map(color), ["#e06c75", "#010203", "rgb(0, 0, 0)", "rgb(238, 238, 238)", ""]);
});
