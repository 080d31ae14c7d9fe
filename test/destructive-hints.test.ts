/** Advice that destroys something says so, and comes after a choice that does not. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Visitor, parseSync } from "oxc-parser";
import type { Expression } from "oxc-parser";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const FOLDERS = ["agent", "cli", "common", "coordinator", "modules"];
/** Help texts and the translations of other tools' commands describe a command that the user has asked for. */
const NOT_ADVICE = /\.test\.ts$|^cli\/(aliases\/|commands\/examples\.ts)/;

const DESTRUCTIVE =
  /--(yes|force|despite-answers)\b|duckctl ((nodes|agents|coordinators) remove|nodes resync)|duck-coordinator recover-quorum/;
const NAMES_THE_LOSS =
  /\b(delet|discard|erase|give up|for good|lose|loss|lost|permanent|overwrit|replac|kill|outage|may stop)/i;
/** Another choice, or the condition under which there is none. */
const OFFERS_A_CHOICE = /\b(or|only|otherwise|instead|anyway|unless|to keep|if)\b/i;

test("every message that suggests a destructive command names the loss and offers a choice", () => {
  const advice = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  )
    .filter((file) => file.endsWith(".ts") && !NOT_ADVICE.test(file))
    .flatMap((file) => destructiveTextsIn(file).map((text) => ({ file, text })));

  const unsafe = advice.filter(({ text }) => !NAMES_THE_LOSS.test(text) || !OFFERS_A_CHOICE.test(text));

  assert.ok(advice.length > 20, `only ${advice.length} messages were found`);
  assert.deepEqual(
    unsafe.map(({ file, text }) => `${file}: ${text}`),
    [],
  );
});

function destructiveTextsIn(file: string): string[] {
  const source = readFileSync(join(ROOT, file), "utf8");
  if (!DESTRUCTIVE.test(source)) return [];
  const texts: string[] = [];
  let end = 0;
  const collect = (node: Expression): void => {
    // A part of a text that is already collected.
    if (node.end <= end || !isText(node)) return;
    end = node.end;
    texts.push(source.slice(node.start, node.end));
  };
  new Visitor({ Literal: collect, TemplateLiteral: collect, BinaryExpression: collect }).visit(
    parseSync(file, source).program,
  );
  // A flag or a command alone is a definition or a part of another text. A warning reports a flag that was passed.
  return texts.filter((text) => DESTRUCTIVE.test(text) && !/^.(-|duck|warning:)/.test(text));
}

function isText(node: Expression): boolean {
  if (node.type === "BinaryExpression")
    return node.operator === "+" && (isText(node.left) || isText(node.right));
  return node.type === "TemplateLiteral" || (node.type === "Literal" && typeof node.value === "string");
}
