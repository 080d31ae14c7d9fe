/** Real coordinators and agents that all mount the same Secret, like the pods of a StatefulSet. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { lastDuckctlOutput, runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { foreignCa, mountCertificate } from "../support/secret-volume.js";
import { until } from "../support/until.js";

const logs = (program: RunningProgram, name: string) => program.event(({ event }) => event === name);

longTest("coordinators and agents with shared certificates form a tier, grow and decide", async (t) => {
  const dir = await temporaryFolder(t);
  const addresses = (await freePorts(9)).map((port) => `127.0.0.1:${port}`);
  const [grpc, raft, deadNode = ""] = [addresses.slice(0, 4), addresses.slice(4, 8), addresses[8]];
  const ca = foreignCa();
  const mount = (role: string, ...names: string[]) =>
    mountCertificate(
      join(dir, role),
      ca,
      names.map((name) => `clusterduck/${role}/${name}`),
    );
  const start = (program: "duck-agent" | "duck-coordinator", id: string, config: object) => {
    writeFileSync(join(dir, `${id}.yaml`), JSON.stringify(config));
    const running = runProgram(program, ["-c", join(dir, `${id}.yaml`)]);
    atEnd(t, () => running.kill());
    return running;
  };
  const shared = mount("member", "c0", "c1", "c2");
  const startCoordinator = (at: number) => ({
    duckctl: (...args: readonly string[]) => runDuckctl([...args, "--server", grpc[at] ?? ""]),
    ...start("duck-coordinator", `c${at}`, {
      clusters: { web: { type: "tcp", health_checks: [{ type: "tcp", every: "500ms" }] } },
      coordinator: { id: `c${at}`, data_dir: `c${at}`, listen: grpc[at], http: false, tls: shared },
      transports: [
        {
          type: "raft",
          heartbeat_interval: "300ms",
          election_timeout: "3s",
          address: raft[at],
          bootstrap: raft.slice(0, 3),
          passphrase: "a long shared passphrase",
        },
      ],
    }),
  });
  const shows = ({ duckctl }: ReturnType<typeof startCoordinator>, command: string, pattern: RegExp) =>
    until(async () => pattern.exec((await duckctl(...command.split(" "))).out), lastDuckctlOutput);
  // On a busy machine, several starts do not fit into one timeout.
  const first = startCoordinator(0);
  await logs(first, "tier.waiting");
  const tier = [first, startCoordinator(1), startCoordinator(2)];
  for (const each of tier) await logs(each, "coordinator.started");
  await shows(first, "coordinators list -o name", /^(?:c[012]\n){3}$/);

  const tls = mount("agent", "a0", "a1", "a2");
  const agents = ["a0", "a1", "a2"].map((id) =>
    start("duck-agent", id, {
      agent: { id, state_dir: id, coordinators: grpc.slice(0, 3), tls, dns: false, http: false },
    }),
  );
  for (const name of ["agent.started", "stream.connected"]) for (const each of agents) await logs(each, name);
  await shows(first, "agents list -o name", /^(?:a[012]\n){3}$/);
  for (const agent of agents) await agent.kill();

  mount("member", "c3", "c0", "c1", "c2");
  for (const each of tier) each.signal("SIGHUP");
  for (const each of tier) await logs(each, "tls.reloaded");
  const joiner = startCoordinator(3);
  tier.push(joiner);
  await logs(joiner, "coordinator.started");
  await shows(joiner, "coordinators list", /(?:\bfollower\b[^]*){3}/);

  await succeed(joiner, "nodes", "add", "web", deadNode, "--timeout", "60s");
  await shows(first, "nodes list web", / down /);
  assert.deepEqual(
    tier.flatMap(({ events }) => events.filter(({ event }) => event === "tls.denied")),
    [],
  );
});
