import assert from "node:assert/strict";
import { AGENT_MODULES } from "../../bin/src/agent-modules.js";
import { longTest } from "../support/effort.js";
import { loadedPackages } from "../support/loaded-packages.js";

longTest("an agent initializes grpc-js only for a gRPC check", async (t) => {
  const packagesOf = await loadedPackages(t, "duck-agent");
  const loadsGrpc = (source: string) => packagesOf(source).includes("@grpc/grpc-js");

  const everyAgent = ["agent/daemon.ts", "agent/main.ts", "bin/src/agent-modules.ts"];
  const modules = AGENT_MODULES.map(({ name }) => `modules/${name}/agent-hooks.ts`);
  assert.deepEqual([...everyAgent, ...modules].filter(loadsGrpc), []);
  assert.ok(loadsGrpc("agent/checks/grpc.ts"));
});
