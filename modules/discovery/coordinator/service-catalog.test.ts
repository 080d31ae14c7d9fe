import assert from "node:assert/strict";
import { test } from "node:test";

import { Listeners } from "../../../common/async/listeners.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { captureSnapshot } from "../../../coordinator/state/machine.js";
import { ServiceCatalog } from "./service-catalog.js";

test("a snapshot replaces the services and the catalog, and notifies the listeners", async (t) => {
  const { machine, state } = new ScriptedState(
    "{web: {type: tcp, nodes: [10.0.0.1:80]}, old: {type: tcp}}",
  ).decide("web/10.0.0.1:80", "healthy");
  const newer = new ScriptedState("{web: {type: tcp, nodes: [10.0.0.2:80]}}").decide(
    "web/10.0.0.2:80",
    "healthy",
  );
  const replaced = new Listeners();
  const services = new ServiceCatalog({
    replica: { state, onApplied: () => () => undefined, onReplaced: replaced.add },
    log: { onLeadership: () => () => undefined },
    networkIdentity: "here",
    clock: new VirtualClock(),
    env: {},
  });
  const onChange = t.mock.fn();
  services.onChange(onChange);
  assert.deepEqual([...services.catalog().keys()].sort(), ["old", "web"]);

  await machine.load(captureSnapshot(newer.state));
  replaced.notify();

  assert.equal(onChange.mock.callCount(), 1);
  assert.deepEqual([...(services.current().get("web")?.keys() ?? [])], ["10.0.0.2:80"]);
  assert.deepEqual([...services.catalog().keys()], ["web"]);
  services.close();
});
