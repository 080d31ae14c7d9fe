import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { connect } from "node:tls";
import type { Server } from "node:tls";

import { atEnd } from "../../../test/support/at-end.js";
import { createAuthority } from "../../../test/support/certificates.js";
import { listenForTest } from "../../../test/support/listening.js";
import { until } from "../../../test/support/until.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { createListener } from "./listener.js";

test("a renewed certificate is served without a restart, but only when its key is in place too", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const [old, renewed] = [
    authority.issue(["IP:127.0.0.1", "DNS:old.test"]),
    authority.issue(["IP:127.0.0.1", "DNS:new.test"]),
  ];
  const clock = new VirtualClock();
  const { server, stop } = await createListener({ cert: old.certFile, key: old.keyFile }, clock, (socket) =>
    socket.on("error", () => undefined),
  );
  atEnd(t, stop);
  await listenForTest(t, server);
  const { port } = server.address() as AddressInfo;
  const { mock } = t.mock.method(server as Server, "setSecureContext");
  const namesAfterReload = async (): Promise<string> => {
    mock.resetCalls();
    await clock.advance(60_000);
    await until(() => mock.callCount() > 0, "the reload");
    const socket = connect({ host: "127.0.0.1", port, ca: authority.ca });
    await once(socket, "secureConnect");
    const { subjectaltname = "" } = socket.getPeerCertificate();
    socket.destroy();
    return subjectaltname;
  };

  writeFileSync(old.certFile, renewed.cert);
  assert.match(await namesAfterReload(), /old\.test/);
  writeFileSync(old.keyFile, renewed.key);
  assert.match(await namesAfterReload(), /new\.test/);
});
