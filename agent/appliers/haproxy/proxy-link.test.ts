import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { proxyTarget } from "../../../test/support/haproxy-views.js";
import { createProxyLink } from "./proxy-link.js";
import { parseHaproxyConfig } from "./config-parser.js";

test("servers are disabled or drained before the state of all servers is read", async (t) => {
  const folder = await temporaryFolder(t);
  const statsSocket = join(folder, "stats.sock");
  const received: string[] = [];
  const server = createServer({ allowHalfOpen: true }, (client) =>
    client.once("data", (line) => {
      received.push(line.toString().trim());
      client.end("\n");
    }),
  );
  server.listen(statsSocket);
  await once(server, "listening");
  atEnd(t, () => void server.close());
  const serversOf = (...lines: readonly string[]) =>
    parseHaproxyConfig(["backend web", ...lines].join("\n"), "all").servers;
  const before = serversOf(
    ...["server down 10.0.0.1:80", "server emptied 10.0.0.2:80 weight 5", "server stays 10.0.0.3:80"],
    ...["server was-out 10.0.0.4:80 disabled", "server gone 10.0.0.5:80"],
  );
  const wanted = serversOf(
    ...[
      "server down 10.0.0.1:80 disabled",
      "server emptied 10.0.0.2:80 weight 0",
      "server stays 10.0.0.3:80",
    ],
    ...["server was-out 10.0.0.4:80 disabled", "server new 10.0.0.6:80 disabled"],
  );

  await createProxyLink(proxyTarget({ path: join(folder, "haproxy.cfg"), statsSocket })).reconcile(
    wanted,
    before,
  );

  const [first, second] = received;
  assert.equal(
    first,
    "set server web/down state maint;set server web/emptied weight 0;set server web/gone state maint",
  );
  assert.match(second ?? "", /show servers state web/);
});
