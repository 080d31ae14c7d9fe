import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { atEnd } from "../../../test/support/at-end.js";
import { freePort } from "../../../test/support/free-port.js";
import { serveDiscoveryHttp } from "./http-server.js";
import type { KnownServices } from "./known-services.js";

test("an agent without data responds with 503 instead of an empty list, and with 400 to an invalid query", async (t) => {
  const port = await freePort();
  const services = { hasData: false, all: new Map() } as unknown as KnownServices;
  const server = await serveDiscoveryHttp({ host: "127.0.0.1", port }, { services, clock: systemClock });
  atEnd(t, () => server.close());

  for (const [path, status, detail] of [
    ["", 503, /has not received any service data/],
    ["/web/nodes", 503, /has not received any service data/],
    ["/web/nodes?in=all", 400, /Invalid in "all"/],
    ["/web/nodes?role=master", 400, /Invalid role "master"/],
    ["/web/nodes?index=-1", 400, /Invalid index "-1"/],
  ] as const) {
    const response = await fetch(`http://127.0.0.1:${port}/v1/clusters${path}`);
    assert.equal(response.status, status, path);
    assert.match(((await response.json()) as { detail: string }).detail, detail);
  }
});
