import assert from "node:assert/strict";
import test from "node:test";

import { NoInput } from "../assets/services/update_dialog.js";
import { variableEffects } from "../assets/stacks/variables.js";

test("effects of a variable say when .env is replaced or read again, and have no values", () => {
  const effects = (variables, name, value) => variableEffects(variables, name, value).slice(0, -1).join(" ");

  assert.equal(effects({}, "KEY", "hunter2"), "KEY would be added. Deployments would no longer read .env.");
  assert.equal(effects({ KEY: "old" }, "KEY", ""), "KEY would be changed, with an empty value.");
  assert.equal(effects({ KEY: "old" }, "constructor", "1"), "constructor would be added.");
  assert.equal(effects({ KEY: "old", TAG: "1" }, "KEY", undefined), "KEY would be removed.");
  assert.match(effects({ KEY: "old" }, "KEY", undefined), /read \.env again/);
  assert.throws(() => effects({ KEY: "old" }, "KEY", "old"), NoInput);
  assert.throws(() => effects({}, "", "1"), NoInput);
});
