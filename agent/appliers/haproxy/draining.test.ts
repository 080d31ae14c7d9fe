import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { longTest } from "../../../test/support/effort.js";
import { freePort } from "../../../test/support/free-port.js";
import { startHaproxy } from "../../../test/support/haproxy.js";
import { until } from "../../../test/support/until.js";
import { startWebServer } from "../../../test/support/web-server.js";
import { masterChannel } from "./cli.js";
import { countDraining, createDrainCounter } from "./draining.js";
import { oldWorkersIn } from "./master-reload.js";
import { queryTraffic } from "./traffic.js";

test("connections to draining servers are summed over backends and workers", () => {
  const header = "# pxname,svname,scur,status,weight,\n";
  const now = `${header}web,10.0.0.1:80,2,UP,0,
api,10.0.0.1:80,1,MAINT,100,
web,10.0.0.2:80,7,UP,100,
web,10.0.0.3:80,0,DRAIN,0,
web,10.0.0.4:80,0,DRAIN,0,
`;
  const before = `${header}web,10.0.0.2:80,7,UP,100,\nweb,10.0.0.3:80,5,UP,100,\n`;

  assert.deepEqual(countDraining(now, [before]), { "10.0.0.1:80": 3, "10.0.0.3:80": 5 });
});

test("old workers are those with a reload count above zero", () => {
  const list = `#<PID>          <type>          <reloads>       <uptime>        <version>
1162            master          5 [failed: 0]   0d00h02m07s     2.6.12
# workers
1271            worker          0               0d00h00m00s     2.6.12
# old workers
1233            worker          3               0d00h00m43s     2.6.12
# programs
`;

  assert.deepEqual(oldWorkersIn(list), ["1233"]);
});

longTest("with reloads by signal, there is no count while an old worker has a connection", async (t) => {
  const [folder, port, server] = [await temporaryFolder(t), await freePort(), await startWebServer()];
  atEnd(t, () => server.stop());
  const [file, masterSocket, pidFile] = [join(folder, "cfg"), join(folder, "sock"), join(folder, "pid")];
  writeFileSync(file, `listen web\n  bind 127.0.0.1:${port}\n  server a ${server.addr}\n`);
  const haproxy = await startHaproxy({ files: [file], masterSocket, pidFile });
  atEnd(t, () => haproxy.stop());
  const channel = masterChannel(masterSocket);
  const count = createDrainCounter(channel, { reload: { kind: "pidFile", path: pidFile } }, systemClock);
  const isCounted = (): Promise<boolean | null> =>
    queryTraffic(channel)
      .then(async (running) => running && (await count(running.worker)) !== null)
      .catch(() => null);
  await until(isCounted, "the only worker is counted");
  const client = connect(port, "127.0.0.1");
  atEnd(t, () => client.destroy());
  client.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await once(client, "data");

  process.kill(haproxy.pid, "SIGUSR2");

  await until(async () => (await isCounted()) === false, "the count is unknown");
  client.destroy();
  await until(isCounted, "the old worker has exited");
});
