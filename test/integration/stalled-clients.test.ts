/** A client that freezes, at whatever stage, neither keeps its place at a port nor stops a coordinator from exiting. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe } from "node:test";
import { connect as connectTls } from "node:tls";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

/** A complete TLS record that holds only the start of a ClientHello. */
const PARTIAL_HELLO = Buffer.from("1603010006010000c80303", "hex");

describe("stalled clients", { concurrency: true }, () => {
  longTest("a coordinator exits although clients have stopped reading", async (t) => {
    const { program, ports } = await start(t, false);
    for (const port of Object.values(ports)) {
      await open(t, port);
      // Connections are accepted in order, so a response proves that the first one has been accepted.
      await once((await open(t, port)).resume().end("PING\r\n\r\n"), "data");
    }

    program.signal("SIGTERM");

    assert.equal(await exitCodeOf(program), 0);
  });

  for (const name of ["grpc", "http", "sentinel"]) {
    longTest(`a coordinator exits although a client of its ${name} port starts TLS late`, async (t) => {
      const { program, ports } = await start(t, true);
      const socket = await open(t, ports[name]);
      const handshake = (options) =>
        connectTls({ ...options, rejectUnauthorized: false }).on("error", () => undefined);
      // Connections are accepted in order, so this proves that the first one has been accepted.
      const second = handshake({ socket: await open(t, ports[name]) });
      await once(second, "secureConnect");

      program.signal("SIGTERM");
      const isRefused = () =>
        open(t, ports[name]).then(
          () => false,
          () => true,
        );
      await until(isRefused, "the port is closed");
      handshake({ socket });

      assert.equal(await exitCodeOf(program), 0);
    });
  }

  longTest("every port closes a connection that stalls in its TLS handshake", async (t) => {
    const { ports } = await start(t, true);

    const closings = Object.entries(ports).map(async ([name, port]) => {
      const socket = (await open(t, port)).resume();
      socket.write(PARTIAL_HELLO);
      await until(() => socket.destroyed, `the ${name} port closes the connection`);
    });

    await Promise.all(closings);
  });
});

async function start(t, hasTls) {
  const ports = { grpc: await freePort(), http: await freePort(), sentinel: await freePort() };
  const tier = await createTlsTier();
  atEnd(t, tier.remove);
  const member = await tier.issue("member", "c1");
  const settings = {
    listen: `127.0.0.1:${ports.grpc}`,
    // The HTTP port uses TLS only if it is not limited to loopback.
    http: `${hasTls ? "0.0.0.0" : "127.0.0.1"}:${ports.http}`,
    sentinel: {
      listen: `127.0.0.1:${ports.sentinel}`,
      ...(hasTls && { tls: { cert: member.cert, key: member.key } }),
    },
    ...(hasTls && { tls: member }),
  };
  const yaml = coordinatorYaml("clusters: {}", JSON.stringify(settings).slice(1, -1));
  return { ports, program: (await startCoordinatorProgram(t, yaml)).program };
}

/** A connection that reads nothing, and so never notices that the server has ended it. */
async function open(t, port) {
  const socket = connect(port, "127.0.0.1").pause();
  atEnd(t, () => socket.destroy());
  await once(socket, "connect");
  return socket.on("error", () => undefined);
}

async function exitCodeOf(program) {
  let code;
  void program.ended.then((ended) => (code = ended));
  await until(
    () => code !== undefined,
    () => `the coordinator exits. Its last event: ${program.events.at(-1)?.event}`,
  );
  return code;
}
