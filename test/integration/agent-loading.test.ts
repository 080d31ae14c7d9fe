import assert from "node:assert/strict";
import { longTest } from "../support/effort.js";
import { loadedPackages } from "../support/loaded-packages.js";

longTest("an agent initializes grpc-js only for a gRPC check", async (t) => {
  const packagesOf = await loadedPackages(t, "duck-agent");
  const loadsGrpc = (source: string) => packagesOf(source).includes("@grpc/grpc-js");

  const everyAgent = ["agent/daemon.ts", "agent/main.ts", "bin/src/agent-modules.ts"];
  assert.deepEqual([...everyAgent, "modules/redis/agent-hooks.ts"].filter(loadsGrpc), []);
  assert.ok(loadsGrpc("agent/checks/grpc/library.ts"));
});
