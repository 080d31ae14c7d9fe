import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { proxyTarget } from "../../test/support/haproxy-views.js";
import { haproxyDriver } from "./haproxy/applier.js";

const { withServers } = haproxyDriver({
  target: proxyTarget({ path: "/haproxy.cfg" }),
  clock: systemClock,
});

test("server lines change in the blocks that both files have, and nothing else does", () => {
  assert.ok(withServers !== null);
  const good = [
    "backend web",
    "  balance roundrobin",
    "  server a 10.0.0.1:80",
    "  server b 10.0.0.2:80",
    "  retries 3",
    "",
    "backend old",
    "  server o 10.0.0.3:80",
    "",
  ].join("\n");
  const wanted = [
    "backend new",
    "  server n 10.0.0.4:80",
    "",
    "backend web",
    "  nonsense $& word",
    "  server b 10.0.0.2:80 disabled",
    "  server c 10.0.0.5:80 cookie $&",
    "",
  ].join("\n");

  const text = withServers(good, wanted);

  const before = "  server a 10.0.0.1:80\n  server b 10.0.0.2:80\n";
  const after = "  server b 10.0.0.2:80 disabled\n  server c 10.0.0.5:80 cookie $&\n";
  assert.equal(text, good.split(before).join(after));
});
