import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";

import { EventLog } from "../bench/support/event-log.js";
import { countFalseFailures } from "../bench/support/false-failures.js";
import { startWebService } from "../bench/support/faulty-service.js";
import { startProgram } from "../bench/support/program.js";
import { startBenchTier } from "../bench/support/tier.js";
import { atEnd } from "../support/at-end.js";
import { until } from "../support/until.js";

test("200 healthy services stay healthy while every CPU of the host is saturated", async () => {
  const result = await countFalseFailures({ checks: 200, durationMs: 20_000, hogs: 2 });

  assert.deepEqual(result.falseFailures, []);
  // An observer that ran no checks would also report no failure.
  assert.ok(result.runs >= 200, `only ${result.runs} runs`);
});

test("while every CPU is saturated, new servers get the right state and a paused one is marked down", async (context) => {
  for (let hog = 0; hog < 4; hog++) {
    const program = await startProgram({
      command: process.execPath,
      args: ["-e", "for (;;);"],
      readyWhen: null,
    });
    atEnd(context, () => program.stop());
  }
  const broken = createServer((_request, response) => response.writeHead(500).end()).listen(0, "127.0.0.1");
  atEnd(context, () => broken.close().closeAllConnections());
  await once(broken, "listening");
  const [healthy, stopped] = [await startWebService(), await startWebService()];
  for (const service of [healthy, stopped]) atEnd(context, () => service.stop());
  const ports = [healthy.port, stopped.port, (broken.address() as AddressInfo).port];
  const tier = await startBenchTier(`clusters:
  web:
    type: http
    nodes: [${ports.map((port) => `"127.0.0.1:${port}"`).join(", ")}]
    health_checks: [{type: http, url: /, every: 1s, timeout: 1s}]
`);
  atEnd(context, () => tier.stop());
  const log = new EventLog(tier.address);
  atEnd(context, () => log.close());
  await tier.startAgent();
  const states = (): string[] =>
    ports.map(
      (port) =>
        log.events.findLast((each) => each.type === "state" && each.addr.endsWith(`:${port}`))?.to ?? "",
    );
  const untilStates = (wanted: readonly string[]): Promise<unknown> =>
    until(() => states().join() === wanted.join(), `${wanted.join()}`, 60_000);

  await untilStates(["healthy", "healthy", "down"]);
  await stopped.injectFault("stop");
  await untilStates(["healthy", "down", "down"]);

  const changes = log.events.filter(({ type }) => type === "state");
  assert.equal(changes.length, 4, changes.map(({ message }) => message).join("\n"));
});
