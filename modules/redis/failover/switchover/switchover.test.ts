import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../../common/async/clock.js";
import { RedisDriver } from "../../client/driver.js";
import { ConnectionError } from "../../../../common/redis/resp/connection-error.js";
import { ReplyError } from "../../../../common/redis/resp/reply-reader.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { switchOver } from "./switchover.js";

const PRIMARY = "role:master\r\nmaster_replid:x\r\nmaster_repl_offset:80";
const replica = (id: string, offset: number): string =>
  `role:slave\r\nmaster_host:a\r\nmaster_port:1\r\nmaster_replid:${id}\r\nmaster_repl_offset:${offset}`;
const OPTIONS = { clock: systemClock, confirm: async () => undefined, onDemoted: () => undefined };

async function server(
  addr: string,
  info: () => string,
  sent: string[],
  errors: Readonly<Record<string, Error>> = {},
) {
  const driver = new RedisDriver({
    addr,
    checks: [],
    clock: systemClock,
    timeoutMs: null,
    connect: () => ({
      isOpen: true,
      isEnded: false,
      password: undefined,
      open: async () => undefined,
      destroy: () => undefined,
      abort: () => undefined,
      send: async (name, args) => {
        if (name === "INFO") return info();
        if (name === "PING")
          return name in errors ? Promise.reject(new Error(errors[name]?.message)) : "PONG";
        sent.push([addr, name, ...args].join(" "));
        const error = errors[`${name} ${args[0]}`];
        if (error !== undefined) throw error;
        return "OK";
      },
    }),
  });
  await driver.status();
  return driver;
}

test("a replica is not refused for a reply that waited while the leader was stalled", async () => {
  const replies = [70, 70, 80];
  const from = await server("a:1", () => PRIMARY, []);
  const to = await server("b:1", () => replica("x", replies.shift() ?? 0), []);
  const clock = { ...systemClock, monotonicMs: () => (replies.length > 1 ? 0 : 1_100) };

  assert.equal(await switchOver(from, to, { ...OPTIONS, clock }), 1_100);
});

test("a replica of another server is not promoted, whatever its offset", async () => {
  const sent: string[] = [];
  const [from, to] = [
    await server("a:1", () => PRIMARY, sent),
    await server("b:1", () => replica("y", 159), sent),
  ];

  await assert.rejects(switchOver(from, to, OPTIONS), /b:1 is not in sync with a:1/);

  assert.deepEqual(sent, ["a:1 CLIENT PAUSE 3000 WRITE", "a:1 CLIENT UNPAUSE"]);
});

test("a primary that has stalled since its last check gets no pause, which would block its writes later", async () => {
  const sent: string[] = [];
  const from = await server("a:1", () => PRIMARY, sent, { PING: new Error("no response") });
  const to = await server("b:1", () => replica("x", 80), sent);

  await assert.rejects(switchOver(from, to, OPTIONS), /Cannot reach a:1/);

  assert.deepEqual(sent, []);
});

test("the old primary is restored when the promotion is rejected, but not when its outcome is unknown", async () => {
  for (const [error, isRestored] of [
    [new ReplyError("ERR no"), true],
    [new ConnectionError("closed", "closed"), false],
  ] as const) {
    const sent: string[] = [];
    const from = await server("a:1", () => PRIMARY, sent);
    const to = await server("b:1", () => replica("x", 80), sent, { "REPLICAOF NO": error });

    await assert.rejects(switchOver(from, to, OPTIONS));

    assert.equal(sent.includes("a:1 REPLICAOF NO ONE"), isRestored);
  }
});

test("a primary that was fenced because CLIENT PAUSE is denied is promoted again, unless it was demoted", async () => {
  for (const isDemoted of [false, true]) {
    const sent: string[] = [];
    const lastChange = (): string => sent.findLast((line) => line.startsWith("a:1 REPLICAOF")) ?? "";
    const info = (): string => {
      const [host, port] = lastChange().split(" ").slice(2);
      return host === undefined
        ? PRIMARY
        : PRIMARY.replace("role:master", `role:slave\r\nmaster_host:${host}\r\nmaster_port:${port}`);
    };
    const from = await server("a:1", info, sent, { "CLIENT PAUSE": new ReplyError("NOPERM no permissions") });
    const to = await server("b:1", () => replica("x", 80), sent, {
      "REPLICAOF NO": new ConnectionError("closed", "no reply"),
    });
    const confirm = async (): Promise<void> => {
      if (!isDemoted) throw new Error("not the leader");
    };

    await assert.rejects(
      switchOver(from, to, { ...OPTIONS, clock: new VirtualClock(), confirm }),
      isDemoted ? /no reply/ : /not the leader/,
    );

    assert.equal(lastChange(), isDemoted ? "a:1 REPLICAOF b 1" : "a:1 REPLICAOF NO ONE");
  }
});
