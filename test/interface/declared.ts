/** The parts of the public interface that can be read without a running coordinator. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { create } from "@bufbuild/protobuf";

import { configJsonSchema } from "../../common/config/json-schema.js";
import { EVENTS } from "../../common/events/catalogue.js";
import { EXIT } from "../../common/exit-code.js";
import { enumWord } from "../../common/wire/enums.js";
import { toPlain } from "../../common/wire/plain.js";
import type { RunRecord } from "../../coordinator/state/model.js";
import { eventVariables } from "../../coordinator/triggers/environment.js";
import { file_clusterduck_v1_control } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { file_clusterduck_v1_model } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { ALWAYS_PASSED } from "../../common/triggers/actions/action.js";
import { declaredMetrics } from "../../scripts/reference/metrics.js";
import { testProgram } from "../support/test-program.js";
import { ROOT } from "./baseline.js";
import type { Entries } from "./baseline.js";
import { extensionEntries } from "./extension-entries.js";
import { schemaEntries, valueEntries } from "./json-entries.js";
import type { Schema } from "./json-entries.js";

/** By the name of the baseline file. */
export async function declaredInterface(): Promise<Readonly<Record<string, Entries>>> {
  const schema = configJsonSchema() as Schema;
  return {
    commands: await commands(),
    "exit-codes": Object.entries(EXIT).map(([name, code]) => `${name} = ${code}`),
    yaml: schemaEntries("", schema, { isInput: true, definitions: schema.$defs ?? {} }),
    "json-messages": jsonMessages(),
    metrics: metrics(),
    events: Object.entries(EVENTS).flatMap(([type, { data }]) => [
      type,
      ...Object.keys(data).map((field) => `${type} data.${field}`),
    ]),
    "trigger-variables": triggerVariables(),
    extension: extensionEntries(readFileSync(join(ROOT, "dist/extension.d.ts"), "utf8")),
  };
}

async function commands(): Promise<Entries> {
  const lists = ["duckctl", "duck-coordinator", "duck-agent"].map(async (name) => {
    const args = [...testProgram("list-commands-program"), join(ROOT, "bin", `${name}.js`)];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    return stdout.split("\n");
  });
  return (await Promise.all(lists)).flat();
}

/** The JSON form of every control message, which duckctl and the HTTP API print. */
function jsonMessages(): Entries {
  return [file_clusterduck_v1_control, file_clusterduck_v1_model].flatMap(({ messages, enums }) => [
    ...messages
      .filter(({ name }) => !name.endsWith("Request"))
      .flatMap((message) => valueEntries(message.name, toPlain(message, create(message)))),
    ...enums.flatMap((each) => each.values.map(({ number }) => `${each.name} = ${enumWord(each, number)}`)),
  ]);
}

function metrics(): Entries {
  return declaredMetrics().flatMap(({ name, type, labelNames }) => [
    `${name}: ${type}`,
    ...labelNames.map((label) => `${name}{${label}}`),
  ]);
}

/** Of an event that has every optional part. */
function triggerVariables(): Entries {
  const addr = "10.0.0.1:80";
  const broken = { name: "web", nodes: 1, lost: 1, examples: [], lacksPrimary: false };
  const event: RunRecord["event"] = {
    type: "state",
    cluster: "web",
    index: 1,
    atMs: 0,
    activeAddrs: [],
    allAddrs: [],
    node: { cluster: "web", addr, from: "healthy", to: "down", cause: "refused" },
    incident: { id: "1", phase: "opened", sinceMs: 0, untilMs: null, clusters: [broken], acknowledged: null },
    failover: {
      id: "1",
      cluster: "web",
      kind: "failover",
      outcome: "done",
      from: null,
      to: addr,
      atMs: 0,
      pauseMs: null,
      reason: "",
      note: "",
      lostBytes: null,
      confirmedWrites: { waitReplicas: 1, proof: "complete", detail: "" },
      backups: [],
    },
  };
  return [
    ...ALWAYS_PASSED,
    ...Object.keys(eventVariables({ id: "1.0", trigger: "note", event } as RunRecord)),
  ];
}
