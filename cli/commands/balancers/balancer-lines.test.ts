import assert from "node:assert/strict";
import { test } from "node:test";

import { balancerLines } from "./balancer-lines.js";

test("a proxy's line says how a change was applied only if something was applied", () => {
  const line = (method: string) => {
    const proxy = {
      target: "local",
      state: "converged",
      acknowledged: "",
      error: "",
      method,
      durationMs: 12.4,
    };
    return balancerLines({ name: "edge", proxies: [proxy] }, { hasColours: false })[0];
  };

  assert.equal(line("reload"), "load balancer edge at local: in sync, applied by reload in 12 ms");
  assert.equal(line("unchanged"), "load balancer edge at local: in sync");
});
