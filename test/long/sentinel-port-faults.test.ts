/** The Sentinel port under partitions, vanished clients and too many clients. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { dropWhenVanished } from "../../modules/redis/sentinel/port/keep-alive.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { problemAppears } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { manageHosts } from "../support/managed-hosts.js";
import { NO_NETWORK_FAULTS, createNetwork, namespacesProblem } from "../support/netns.js";
import { runProgram } from "../support/program.js";
import { SENTINEL_PORT, startRedisHosts } from "../support/redis-hosts.js";
import { ServiceHost } from "../support/service-host.js";
import { until } from "../support/until.js";

const skip = (await namespacesProblem()) ?? false;
const FEW_FILES = ["prlimit", "--nofile=400"];
const COORDINATOR_PORTS = [7400, 9910];

describe("the Sentinel port", { concurrency: 3, skip }, () => {
  test("a connection outlasts a partition of 15 s, and is closed when its host is gone for good", async (t) => {
    const network = await createNetwork(["app"]);
    atEnd(t, () => network.close());
    const host = new ServiceHost(t, network, "app", join(await temporaryFolder(t), "app"));
    const ip = host.ip.replace(/\d+$/, "1");
    const server = createServer();
    await once(server.listen(0, ip), "listening");
    atEnd(t, () => void server.close());
    host.installCommand("app", [process.execPath, "-e", `net.connect(${server.address().port}, "${ip}")`]);
    const [socket] = await once(server, "connection");
    atEnd(t, () => socket.destroy());
    // A minute passes in 2.5 s.
    dropWhenVanished(
      socket.resume().on("error", () => undefined),
      {
        after: (durationMs, callback) => systemClock.after(Math.min(durationMs, 2_500), callback),
      },
    );

    await host.powerOff();

    await delay(15_000);
    assert.equal(socket.destroyed, false);
    await until(() => socket.destroyed, "the connection is closed");
  });

  test("clients pass an isolated coordinator whose primary has been demoted or is out of reach", async (t) => {
    const lab = await startRedisHosts(t);
    const [old, next, isolated] = lab.hosts;
    const managed = await manageHosts(t, lab, {});
    await managed.moveLeaderTo(next);
    const port = new Redis(SENTINEL_PORT, isolated.ip);
    atEnd(t, () => port.disconnect());
    const named = async () => (await port.call("SENTINEL", "get-master-addr-by-name", "cache"))?.[0];
    const cuts = [old, next].flatMap(({ name }) => [
      [name, isolated.name, COORDINATOR_PORTS],
      [isolated.name, name, COORDINATOR_PORTS],
    ]);

    await lab.partition(isolated);
    await until(async () => (await named()) === undefined, "the unreachable primary is withheld");
    await lab.network.become({ ...NO_NETWORK_FAULTS, cuts });
    await until(async () => (await named()) === old.ip, "the reachable primary is named without a quorum");
    await succeed(managed, "nodes", "promote", "cache", next.addr, "--server", managed.coordinators[1]);
    await until(async () => (await named()) === undefined, "the demoted primary is withheld");

    const sentinels = [isolated, next].map(({ ip }) => ({ host: ip, port: SENTINEL_PORT }));
    const client = new Redis({ name: "cache", sentinels });
    atEnd(t, () => client.disconnect());
    assert.equal(await client.set("key", "1"), "OK");
    await lab.heal();
    await until(async () => (await named()) === next.ip, "the new primary is named");
  });

  test("a follower and an agent that refuse clients report it in status", async (t) => {
    const lab = await startRedisHosts(t);
    const managed = await manageHosts(t, lab, { wrapper: FEW_FILES });
    await managed.moveLeaderTo(lab.hosts[0]);
    const [file, port] = [join(lab.folder, "app.yaml"), await freePort()];
    const tls = await managed.authority.issue("agent", "app", { hosts: ["127.0.0.1"] });
    const { coordinators } = managed;
    writeFileSync(
      file,
      JSON.stringify({ agent: { id: "app", state_dir: "app", coordinators, tls, sentinel: port } }),
    );
    const agent = runProgram("duck-agent", ["-c", file], process.env, FEW_FILES);
    atEnd(t, () => agent.kill());
    await agent.event(({ event }) => event === "agent.started");

    const sockets = Array.from({ length: 420 }, () => [
      connect(SENTINEL_PORT, lab.hosts[1].ip),
      connect(port, "127.0.0.1"),
    ]).flat();
    for (const socket of sockets) socket.on("error", () => undefined);
    atEnd(t, () => sockets.forEach((socket) => socket.destroy()));

    const { hint } = await problemAppears(managed, /^coordinator h2: The Sentinel port has refused clients/);
    assert.match(hint, /ulimit -n/);
    await problemAppears(managed, /^agent app: The Sentinel port has refused clients/);
    await agent.event(({ event }) => event === "sentinel.limit_reached");
    const status = execFileSync(process.execPath, [
      fileURLToPath(new URL("../../bin/duck-agent.js", import.meta.url)),
      "status",
      "-c",
      file,
    ]);
    assert.match(String(status), /warning: The Sentinel port has refused clients/);
  });
});
