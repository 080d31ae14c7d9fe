import assert from "node:assert/strict";
import { test } from "node:test";
import { Supervisor } from "../../process/supervisor.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { parseDaemonMessage, readDaemonRole } from "../messages.js";
import { supervisorOf } from "./systemd.js";
import { WATCHDOG_RESTARTS } from "./watchdog.js";

test("the watchdog's restart delay doubles up to 30 s, and is reset after a minute of uptime", async () => {
  const clock = new VirtualClock();
  const supervisor = new Supervisor(WATCHDOG_RESTARTS, clock);
  const uptimesMs = [...Array<number>(9).fill(1_000), 61_000];
  const delays: number[] = [];

  void supervisor.keepRunning(new AbortController().signal, async () => {
    const uptimeMs = uptimesMs.shift();
    if (uptimeMs === undefined) return "stop";
    await clock.sleep(uptimeMs);
    delays.push(supervisor.recordCrash().delayMs);
    return "restart";
  });
  await clock.advance(600_000);

  assert.deepEqual(delays, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000, 500]);
});

test("each supervisor is detected from its environment variables or the pid", () => {
  assert.equal(supervisorOf({}, 100), null);
  assert.equal(supervisorOf({ NOTIFY_SOCKET: "/run/notify" }, 100), "systemd");
  assert.equal(supervisorOf({ INVOCATION_ID: "x", SYSTEMD_EXEC_PID: "100" }, 100), "systemd");
  assert.equal(supervisorOf({}, 1), "container");
  assert.equal(supervisorOf({ CLUSTERDUCK_DAEMON: "{}" }, 100), "watchdog");
});

test("a login shell that inherits INVOCATION_ID is not treated as a supervisor", () => {
  assert.equal(supervisorOf({ INVOCATION_ID: "x", SYSTEMD_EXEC_PID: "50" }, 100), null);
});

test("invalid values of the role variable and invalid messages are ignored", () => {
  assert.equal(readDaemonRole({}), null);
  assert.equal(readDaemonRole({ CLUSTERDUCK_DAEMON: "1" }), null);
  assert.equal(readDaemonRole({ CLUSTERDUCK_DAEMON: "{" }), null);
  assert.equal(readDaemonRole({ CLUSTERDUCK_DAEMON: '{"role":"boss","program":"x","pidFile":"y"}' }), null);
  assert.equal(parseDaemonMessage(null), null);
  assert.equal(parseDaemonMessage({ kind: "failed" }), null);
  assert.deepEqual(parseDaemonMessage({ kind: "ready", more: 1 }), { kind: "ready" });
});
