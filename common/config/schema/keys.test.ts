import assert from "node:assert/strict";
import { test } from "node:test";
import * as z from "zod";
import { parseConfigText } from "../load.js";
import { byteSize } from "./byte-size.js";
import { listOf, resolvedPath } from "./codec.js";
import { Unset, defaulted, key, nullable, optional, section } from "./keys.js";
import { Place } from "./place.js";
import { timer } from "./values.js";

const size = byteSize({ minBytes: 0, maxBytes: 2 ** 30, advice: "use up to 1GiB" });
const example = section({
  graceMs: defaulted("grace", timer, "10s").describe("Time for clients to finish"),
  bufferBytes: optional("buffer", size),
  logFile: nullable("log_file", resolvedPath),
  isStrict: defaulted("strict", z.boolean(), false).absentIf(false),
  steps: optional("steps", listOf(section({ scriptFile: key("script", resolvedPath) }))),
});

function load(input: object, baseDirectory: string | null = "/etc") {
  const context = {
    baseDirectory,
    home: () => "/home",
    hostName: "h",
    stateDirs: { coordinator: "/c", agent: "/a" },
  };
  const place = new Place(context, (path, message) => assert.fail(`${path.join(".")}: ${message}`));
  return example.load(example.schema.parse(input), place);
}

test("a newly declared key is parsed into its field, and printed with its YAML name and unit", () => {
  const model = load({ grace: "90s", buffer: "2k", log_file: "log", strict: true, steps: [{ script: "s" }] });

  assert.deepEqual(model, {
    graceMs: 90_000,
    bufferBytes: 2_048,
    logFile: "/etc/log",
    isStrict: true,
    steps: [{ scriptFile: "/etc/s" }],
  });
  assert.deepEqual(example.print(model), {
    grace: "1m30s",
    buffer: "2KiB",
    log_file: "/etc/log",
    strict: true,
    steps: [{ script: "/etc/s" }],
  });
});

test("a key that is not set has its default, is null, or is absent", () => {
  const model = load({});

  assert.deepEqual(model, { graceMs: 10_000, logFile: null });
  assert.deepEqual(load({ strict: false }), model);
  assert.deepEqual(example.print(model), {
    grace: "10s",
    buffer: undefined,
    log_file: new Unset(null),
    strict: undefined,
    steps: undefined,
  });
});

test("the JSON Schema has a key's default and description", () => {
  const { grace } = z.toJSONSchema(example.schema, { io: "input" }).properties;

  assert.deepEqual([grace.default, grace.description], ["10s", "Time for clients to finish"]);
});

test("an invalid value, a field's name and an unresolvable path are refused", () => {
  assert.throws(() => load({ grace: "soon" }), /grace/);
  assert.throws(() => load({ graceMs: 1 }), /unrecognized_keys/);
  assert.throws(() => load({ steps: [{ script: "s" }] }, null), /steps\.0\.script: the relative path/);
});

test("an invalid single value in place of a list is reported, and does not break the rules of its section", () => {
  const balancer = (keys: string) => `balancers: [{type: envoy, ${keys}}]`;
  const frontend = (keys: string) => balancer(`frontends: {edge: {routes: [{cluster: web}], ${keys}}}`);
  const cases = [
    ["triggers: [{on: state, run_on: agents, do: {type: command, name: a b}}]", /not a valid name/],
    [balancer("bind: 70000"), /at most 65535/],
    [balancer("bind: [80, 70000]"), /at most 65535/],
    [frontend("bind: 0, certificates: [/a.pem]"), /at least 1/],
    [frontend("bind: 443, certificates: [{file: /a.pem, hosts: a b}]"), /not a valid host/],
  ] as const;

  for (const [keys, message] of cases)
    assert.throws(() => parseConfigText(`clusters: {web: {type: http, ${keys}}}`, "a.yaml", {}), {
      code: "CONFIG_INVALID",
      message,
    });
});
