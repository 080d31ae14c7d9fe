import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { CallContext } from "../../../../common/grpc/service.js";
import { nextTurn } from "../../../../common/async/next-turn.js";
import { parseConfigText } from "../../../../common/config/load.js";
import { CompareConfigsRequestSchema } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import { configHistoryMethods } from "./config-history-methods.js";
import type { ControlContext } from "../../context.js";

test("comparisons use the parser one at a time, and cancelled ones skip it", async () => {
  const value = { clusters: {}, balancers: {} };
  const state = { config: { revision: 2, value }, formerConfigs: [{ revision: 1, yaml: "" }] };
  const cancellation = new AbortController();
  let parseCount = 0;
  const parseConfig = async () => {
    parseCount++;
    await nextTurn();
    cancellation.abort();
    return { replicated: value };
  };
  const context = { replica: { state, readBarrier: async () => undefined }, parseConfig };
  const { compareConfigs } = configHistoryMethods(context as unknown as ControlContext);
  const compare = (signal: AbortSignal) =>
    compareConfigs(create(CompareConfigsRequestSchema), { signal } as CallContext);

  await Promise.allSettled(Array.from({ length: 100 }, () => compare(cancellation.signal)));

  assert.equal(parseCount, 1);
  assert.equal((await compare(new AbortController().signal)).from, 1n);
});

test("the problems of a revision that cannot be parsed name that revision", async () => {
  const state = {
    config: { revision: 2, value: {} },
    formerConfigs: [{ revision: 1, yaml: "clustres: {}" }],
  };
  const parseConfig = async (yaml: string) => parseConfigText(yaml, "local.yaml", {});
  const context = { replica: { state, readBarrier: async () => undefined }, parseConfig };
  const { compareConfigs } = configHistoryMethods(context as unknown as ControlContext);
  const { signal } = new AbortController();

  await assert.rejects(compareConfigs(create(CompareConfigsRequestSchema), { signal } as CallContext), {
    code: "CONFIG_INVALID",
    message: /revision 1:1:1.*clustres/,
  });
});
