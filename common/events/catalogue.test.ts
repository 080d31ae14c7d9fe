import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { EVENTS } from "./catalogue.js";

const PAGE = new URL("../../docs/reference/events.md", import.meta.url);
const HEADING = "## Event types\n";

test("the reference page lists every event type with its fields", () => {
  const [introduction = "", types = ""] = readFileSync(PAGE, "utf8").split(HEADING);
  const wanted = Object.entries(EVENTS).map(([type, { when, data }]) => {
    const fields = Object.entries(data).map(([field, meaning]) => `- \`${field}\`: ${meaning}`);
    return `\n### ${type}\n\n${when}.\n\n${fields.join("\n")}\n`;
  });

  if (process.env["UPDATE_GOLDEN"] === "1")
    writeFileSync(PAGE, `${introduction}${HEADING}${wanted.join("")}`);
  else assert.equal(types, wanted.join(""), "UPDATE_GOLDEN=1 regenerates the page");
});
