/** Problems of coordinators, their disks and certificates: each appears, is resolved as its hint says, and clears. */
import assert from "node:assert/strict";
import { copyFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { MassLossDetector } from "../../agent/checks/schedule/overload/mass-loss.js";
import { systemClock } from "../../common/async/clock.js";
import { readFileConfig } from "../../common/config/load.js";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { ClusterduckError } from "../../common/errors.js";
import { formatAddress } from "../../common/model/address.js";
import { issueCertificate } from "../../common/tls/issue.js";
import type { KeyPair } from "../../common/tls/issue.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { addCoordinatorAsHinted } from "../support/add-coordinator.js";
import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTierOptions, TierProcess } from "../support/coordinator-tier.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import {
  commandsIn,
  followHint,
  problemAppears,
  problemClears,
  runHint,
  shownProblems,
} from "../support/follow-hint.js";
import { inProcess } from "../support/in-process-member.js";
import type { InProcessMember } from "../support/in-process-member.js";
import { listenForTest } from "../support/listening.js";
import { runProgram } from "../support/program.js";
import { EC_KEY, foreignCa } from "../support/secret-volume.js";
import { startTestTier } from "../support/test-tier.js";
import { createTlsTier, DAY_MS } from "../support/tls.js";
import { until } from "../support/until.js";

const YAML = "clusters: {web: {type: tcp, pass_without_checks: true}}";
const HOUR_MS = DAY_MS / 24;

const CASES: Readonly<Record<string, (t: TestContext) => Promise<void>>> = {
  "a slow disk, with and without a quorum": async (t) => {
    const stalled = stallingDisks(t);
    const { tier, leader, follower, other, at } = await startMembers(t);
    atEnd(t, () => stalled.release());
    stalled.add(follower.folder);
    await succeed(tier, "nodes", "add", "web", "127.0.0.1:1");

    const { hint } = await problemAppears(at(leader), new RegExp(`${follower.id}: Disk slow`));
    assert.match(hint, /^Check the disk .* recovers automatically/);
    const missing = await problemAppears(at(leader), /is running but .*disk slow/);
    assert.equal(missing.hint, `Fix the problem that is reported for ${follower.id}`);

    await other.stop();
    const noLeader = await problemAppears(at(follower), /cannot take part.*Disk slow.*unreachable/);
    assert.match(noLeader.hint, /^Check the disk .* Also check the unreachable/);
    await other.restart();
    await runHint(tier, noLeader.hint, { fill: { ADDRESS: other.grpc } });
    stalled.release();
    await problemClears(tier);
  },

  "a clock that is ahead is corrected instead of renewing certificates": async (t) => {
    const { leader, follower, at, shifts } = await startMembers(t, { tls: await newCa(t) });
    shifts.set(follower.id, 2 * DAY_MS);
    await follower.restart();

    const { hint } = await problemAppears(at(leader), /expired .* the coordinator's clock shows/);
    assert.match(hint, /^If that time is wrong, correct the clock/);
    await until(
      async () => /certificate/.test(await succeed(at(leader), "events", "--since", "0")),
      "the condition is recorded",
    );
    // The follower keeps closing connections that it takes for expired, so its report comes and goes.
    const shown = await until(async () => {
      const problems = (await shownProblems(at(leader))) ?? [];
      return problems.some(({ message }) => message.includes("clock shows")) && problems;
    }, "the follower's report is shown");
    assert.equal(
      shown.filter(({ message }) => message.includes("certificate of")).length,
      1,
      JSON.stringify(shown),
    );

    shifts.clear();
    await problemClears(at(leader));
  },

  "a follower's certificate expires soon, or has expired": async (t) => {
    const tls = await newCa(t);
    const { tier, leader, follower, at } = await startMembers(t, { tls });
    const caHost = caHostOf(tier.folder, tls);
    const identity = { role: "member", name: follower.id, cluster: "test" } as const;

    for (const [ageMs, pattern] of [
      [20 * HOUR_MS, /expires in/],
      [2 * DAY_MS, /expired .* ago/],
    ] as const) {
      await tls.replace(filesOf(follower), identity, { wallMs: Date.now() - ageMs });
      caHost.fetch(follower);
      await follower.restart();
      const { hint } = await problemAppears(at(follower, "http"), pattern);
      await runHint(caHost, hint);
      assert.match(hint, /copy the new files/);
      caHost.deliver(follower);
      await problemClears(at(leader));
    }
  },

  "a peer's certificate is from another CA, has expired, or is for another host": async (t) => {
    const tls = await newCa(t);
    const { tier, leader, follower, at } = await startMembers(t, { tls });
    const caHost = caHostOf(tier.folder, tls);
    const identity = { role: "member", name: follower.id, cluster: "test" } as const;

    for (const [ca, options, cause] of [
      [await newCa(t), {}, "not signed by a CA"],
      [tls, { wallMs: Date.now() - 2 * DAY_MS }, "has expired"],
      [tls, { hosts: ["elsewhere.test"] }, "not for 127.0.0.1"],
    ] as const) {
      await follower.stop();
      await ca.replace(filesOf(follower), identity, options);
      await follower.restart();
      const { hint } = await problemAppears(
        at(leader),
        new RegExp(`${follower.id}: Cannot trust .*${cause}`),
      );
      assert.doesNotMatch(JSON.stringify(await shownProblems(at(leader))), /coordinators remove/);
      await runHint({ duckctl: (...args) => runDuckctl(args) }, hint, {
        only: /tls show/,
        fill: { FILE: filesOf(follower).cert },
      });
      await runHint(caHost, hint, { only: /tls issue/, fill: { NAME: follower.id, HOST: "127.0.0.1" } });
      caHost.deliver(follower);
      await problemClears(at(leader));
    }
  },

  "another tool's certificate and CA expire soon": async (t) => {
    const { tier, members, shifts } = await prepareMembers(t, { size: 1, tls: await newCa(t) });
    const [member = assert.fail()] = members;
    const { DUCK_CACERT = "", DUCK_CERT = "", DUCK_KEY = "" } = tier.env();
    const issue = async (ca: KeyPair, lifetimeMs: number): Promise<void> => {
      for (const [role, name, files] of [
        ["member", "c1", filesOf(member)],
        ["client", "admin", { ca: DUCK_CACERT, cert: DUCK_CERT, key: DUCK_KEY }],
      ] as const) {
        const identity = { role, name, cluster: "test" };
        const pair = await issueCertificate(ca, {
          identity,
          hosts: ["127.0.0.1"],
          wallMs: Date.now(),
          lifetimeMs,
        });
        for (const part of ["cert", "key"] as const) writeFileSync(files[part], pair[part]);
        writeFileSync(files.ca, ca.cert);
      }
    };
    await issue(foreignCa(`${EC_KEY} -days 1`), 22 * HOUR_MS);
    await member.restart();
    shifts.set("c1", 20 * HOUR_MS);

    for (const holder of [/certificate of member/, /certificate of (?!member)/])
      assert.match(
        (await problemAppears(tier, holder)).hint,
        /^Renew it with the tool .* loaded automatically/,
      );
    await issue(foreignCa(), 90 * DAY_MS);
    await problemClears(tier);
  },

  "an automatic renewal fails": async (t) => {
    const tls = await newCa(t);
    const coordinator = () => ", ca_key: ca.key";
    const { tier, members } = await prepareMembers(t, { size: 1, tls, coordinator });
    const [member = assert.fail()] = members;
    await tls.replace(
      filesOf(member),
      { role: "member", name: "c1", cluster: "test" },
      { wallMs: Date.now() - 20 * HOUR_MS },
    );
    await member.restart();

    const { message, hint } = await problemAppears(tier, /renewal fails: The CA key .* does not exist/);
    assert.match(hint, /^Fix the cause on that host; the coordinator retries/);
    writeFileSync(/"(\/[^"]+)"/.exec(message)?.[1] ?? "", tls.caKey, { mode: 0o600 });
    await problemClears(tier);
  },

  "another coordinator has a member's address": async (t) => {
    const { tier, leader, follower, other, at } = await startMembers(t);
    const stranger = await tier.prepare("c9");
    const [strangerText, otherText] = [stranger, other].map(({ file }) => readFileSync(file, "utf8"));
    const listenAt = `address: "${follower.raft}"`;
    const founder = inProcess(t, stranger);
    writeFileSync(
      stranger.file,
      strangerText?.replace(/address: .*\]/, `${listenAt}, bootstrap: ["${follower.raft}"]`) ?? "",
    );
    await follower.stop();
    await founder.restart();

    const { hint } = await problemAppears(at(leader), /belongs to coordinator tier/);
    assert.match(await runHint(at(leader), hint), new RegExp(`${follower.id} .*${follower.raft}`));
    assert.match(hint, new RegExp(`stop or move it, .* keeps a quorum .* start "${follower.id}"`));
    await founder.stop();

    writeFileSync(other.file, otherText?.replace(`address: "${other.raft}"`, listenAt) ?? "");
    await other.restart();
    const mixedUp = await problemAppears(at(leader), /Rejected messages for coordinator/);
    assert.match(await runHint(at(leader), mixedUp.hint), new RegExp(`${follower.id} .*${follower.raft}`));
    writeFileSync(other.file, otherText ?? "");
    await other.restart();
    await follower.restart();
    await problemClears(tier);
  },

  "a coordinator does not start with another's certificate or data directory": async (t) => {
    const tls = await newCa(t);
    const { tier, follower, other } = await startMembers(t, { tls });
    const caHost = caHostOf(tier.folder, tls);
    await follower.stop();

    for (const part of ["cert", "key"] as const) copyFileSync(filesOf(other)[part], filesOf(follower)[part]);
    await runHint(caHost, await startFails(follower, /is for member .* but must be for/), {
      fill: { HOST: "127.0.0.1" },
    });
    caHost.deliver(follower);

    await other.stop();
    cpSync(join(other.folder, "data"), join(follower.folder, "copy"), { recursive: true });
    await other.restart();
    edit(follower, "data_dir: data", "data_dir: copy");
    assert.match(
      await startFails(follower, /copy" belongs to coordinator/),
      new RegExp(`^If "${other.id}" runs elsewhere, set coordinator.data_dir to this coordinator's own`),
    );
    edit(follower, "data_dir: copy", "data_dir: data");
    await follower.restart();
    await problemClears(tier);
  },

  "a new host has a copy of a member's configuration, and then an ID that was never added": async (t) => {
    const { tier, members } = await prepareMembers(t, { size: 1 });
    const [first = assert.fail()] = members;
    await first.restart();
    await tier.settled();
    const copy = inProcess(t, await tier.prepare("copy", { bootstrap: [first.raft] }));
    edit(copy, "id: copy", "id: c1");

    const sameId = await startFails(copy, /cannot rejoin under the same ID/);
    assert.match(sameId, /^If "c1" runs elsewhere .* running\. Otherwise remove .* new coordinator\.id/);
    edit(copy, "id: c1", "id: c2");
    edit(copy, "data_dir: data", "data_dir: empty");
    const notAdded = await startFails(copy, /already belongs to coordinator tier/);

    await addCoordinatorAsHinted(t, tier, sameId, "c2");
    await addCoordinatorAsHinted(t, tier, notAdded, "c3");
    await problemClears(tier);
  },

  "two founders have the same ID, and then a member's ID is changed": async (t) => {
    const { tier, members } = await prepareMembers(t, {});
    const [first = assert.fail(), twin = assert.fail()] = members;
    edit(twin, "id: c2", "id: c1");
    // Processes, because only one of them may notice, while the other keeps waiting.
    const programs = [first.launch(), twin.launch()];
    const text = await Promise.race(programs.map((program) => program.ended.then(program.text)));
    await Promise.all(programs.map((program) => program.kill()));
    assert.match(text, /Two coordinators have the ID "c1"[^]*Give each coordinator a unique coordinator\.id/);
    edit(twin, "id: c1", "id: c2");
    await Promise.all(members.map((member) => member.restart()));
    await tier.settled();

    edit(twin, "id: c2", "id: c1");
    const hint = await startFails(twin, /data" belongs to coordinator/);
    edit(twin, "id: c1", `id: ${/Otherwise set coordinator\.id to "(\w+)"/.exec(hint)?.[1]}`);
    await twin.restart();
    await problemClears(tier);
  },

  "a coordinator has the data directory of its namesake in another tier": async (t) => {
    const [{ tier, leader, follower, at }, staging] = await Promise.all([
      startMembers(t),
      prepareMembers(t, { bootstrap: () => [] }),
    ]);
    const namesake = staging.members.find(({ id }) => id === follower.id) ?? assert.fail();
    await namesake.restart();
    await Promise.all([namesake.stop(), follower.stop()]);
    cpSync(join(namesake.folder, "data"), join(follower.folder, "copy"), { recursive: true });
    edit(follower, "data_dir: data", "data_dir: copy");
    await follower.restart();

    const { hint } = await problemAppears(at(leader), /belongs to coordinator tier/);
    assert.match(hint, /data directory that was copied from another tier, restart it with its own$/);
    edit(follower, "data_dir: copy", "data_dir: data");
    await follower.restart();
    await problemClears(tier);
  },

  "a founder starts for the first time after a later member has become the leader": async (t) => {
    const { tier, members } = await prepareMembers(t, {});
    const [first = assert.fail(), second = assert.fail(), late = assert.fail()] = members;
    const bootstrap = runProgram("duck-coordinator", ["bootstrap", "-c", late.file]);
    atEnd(t, () => bootstrap.kill());
    await Promise.all([first.restart(), second.restart()]);
    assert.equal(await bootstrap.ended, 0, bootstrap.text());
    await tier.settled(0);
    await addCoordinatorAsHinted(t, tier, "duckctl coordinators add NEW_ID", "c4");
    await until(
      async () => (await tier.duckctl("coordinators", "transfer-leader", "c4")).code === 0,
      "c4 leads",
    );
    await late.restart();

    const installation = { duckctl: (...args: readonly string[]) => tier.ask(first.id, ...args) };
    await followHint(installation, /c3: Rejected coordinator "c4": it is not a member/, {
      fill: { ID: first.id },
    });
    await problemClears(installation, /c3/);
    await succeed(installation, "coordinators", "transfer-leader", "c4");
    await succeed({ duckctl: (...args) => tier.ask(late.id, ...args) }, "nodes", "add", "web", "127.0.0.1:1");
  },

  "a removed coordinator is replaced": async (t) => {
    const { tier, leader, follower, other, at } = await startMembers(t);
    await succeed(at(leader), "coordinators", "remove", follower.id, "--yes");
    const removed = await problemAppears(at(follower), /was removed from this tier/);
    await Promise.all([leader.stop(), other.stop()]);
    const { hint } = await problemAppears(at(follower), /not in its own member list/);
    await Promise.all([leader.restart(), other.restart()]);
    await tier.leader([leader.id, other.id]);

    const listed = await runHint(tier, hint, { only: /list/, fill: { ADDRESS: leader.grpc } });
    assert.doesNotMatch(listed, new RegExp(`^${follower.id} `, "m"));
    assert.equal(commandsIn(hint).at(-1), commandsIn(removed.hint).at(-1));
    await follower.stop();
    await addCoordinatorAsHinted(t, tier, removed.hint, "c4");
    await problemClears(tier);
  },

  "a new coordinator waits for the leader": async (t) => {
    const { tier, members } = await prepareMembers(t, { size: 1 });
    const [first = assert.fail()] = members;
    await first.restart();
    await tier.settled();
    const token = (await succeed(tier, "tokens", "create", "c2", "-o", "name")).trim();
    const second = inProcess(t, await tier.prepare("c2"));
    const joining = runProgram("duck-coordinator", ["join", first.raft, "--token", token, "-c", second.file]);
    assert.equal(await joining.ended, 0, joining.text());
    await first.stop();
    await second.restart();

    const { hint } = await problemAppears(tier, /waiting for the leader to add it/);
    assert.match(hint, /^The leader must be running/);
    await first.restart();
    assert.match(await runHint(tier, hint, { fill: { ADDRESS: first.grpc } }), new RegExp(second.raft));
    await problemClears({ duckctl: (...args) => tier.ask("c2", ...args) }, /leader/);
  },

  "a lost quorum is recovered": async (t) => {
    const { tier, leader, follower, other, at } = await startMembers(t);
    await Promise.all([follower.stop(), other.stop()]);
    const { hint } = await until(async () => {
      const problem = await problemAppears(at(leader), /a quorum needs 2/);
      return problem.hint.startsWith("Start the unreachable") && problem;
    }, "the hint to start them");

    await runHint(tier, hint, { only: /status/, fill: { ADDRESS: leader.grpc } });
    await leader.stop();
    const run = async (_: string, args: readonly string[]) => {
      const program = runProgram("duck-coordinator", [...args, "--yes", "-c", leader.file]);
      return { code: (await program.ended) ?? 1, out: "", err: program.text() };
    };
    await runHint(tier, hint, { only: /recover-quorum/, run });
    await leader.restart();
    await problemClears(tier);
  },
};

longTest(
  "the problems of coordinators clear when their hints are followed",
  // All coordinators share this process, whose event loop must keep up with their timeouts.
  { concurrency: 4 },
  async (t) => {
    await Promise.all(Object.entries(CASES).map(([name, run]) => t.test(name, run)));
  },
);

longTest(
  "an agent and a coordinator that have lost their network are problems until it is back",
  async (t) => {
    const serve = async () =>
      formatAddress(
        (
          await listenForTest(
            t,
            createServer((socket) => socket.destroy()),
          )
        ).address,
      );
    const [own, remote] = [await serve(), await serve()];
    const yaml = `clusters: {web: {type: tcp, nodes: ["${remote}"], health_checks: [{type: tcp}]}}`;
    const loss = t.mock.method(
      MassLossDetector.prototype,
      "describeLoss",
      () => "4 of 4 hosts stopped responding",
    );
    const tier = await startTestTier({
      yaml,
      withAgent: true,
      agent: `nodes: [{cluster: web, addr: "${own}"}]`,
    });
    atEnd(t, () => tier.stop());

    for (const observer of [
      /^agent a1: Its check timeouts are ignored/,
      /^coordinator c1: Its check timeouts/,
    ])
      assert.match((await problemAppears(tier, observer)).hint, /^Check the network/);
    loss.mock.restore();

    await problemClears(tier);
  },
);

/** Coordinators that are not started yet. `shifts` has the offsets of their wall clocks. */
async function prepareMembers(t: TestContext, options: Partial<CoordinatorTierOptions>) {
  const raft = () => "heartbeat_interval: 200ms, election_timeout: 2s";
  const tier = await startCoordinatorTier(t, { yaml: YAML, isStarted: false, raft, ...options });
  const shifts = new Map<string, number>();
  const members = tier.members.map((member) =>
    inProcess(t, member, { ...systemClock, wallMs: () => Date.now() + (shifts.get(member.id) ?? 0) }),
  );
  return { tier, members, shifts };
}

async function startMembers(t: TestContext, options: Partial<CoordinatorTierOptions> = {}) {
  const { tier, members, shifts } = await prepareMembers(t, options);
  await Promise.all(members.map((member) => member.restart()));
  await tier.settled();
  const { id } = await tier.leader();
  const leader = members.find((member) => member.id === id) ?? assert.fail();
  const [follower = assert.fail(), other = assert.fail()] = members.filter((member) => member !== leader);
  /** Over HTTP, the status can be read from a coordinator whose certificate duckctl rejects. */
  const at = (member: TierProcess, protocol: "grpc" | "http" = "grpc") => ({
    duckctl: async (...args: readonly string[]) =>
      protocol === "grpc"
        ? tier.ask(member.id, ...args)
        : { code: 0, err: "", out: await (await fetch(`http://${member.http}/api/v1/status`)).text() },
  });
  return { tier, leader, follower, other, at, shifts };
}

/** Returns the hint of the error. */
async function startFails(member: InProcessMember, message: RegExp): Promise<string> {
  const error = await member.restart().catch((thrown: unknown) => thrown);
  assert.ok(error instanceof ClusterduckError, String(error));
  assert.match(error.message, message);
  return error.hint ?? "";
}

function edit({ file }: TierProcess, before: string, after: string): void {
  const text = readFileSync(file, "utf8");
  assert.ok(text.includes(before), text);
  writeFileSync(file, text.replace(before, after));
}

async function newCa(t: TestContext) {
  const ca = await createTlsTier();
  atEnd(t, () => ca.remove());
  return ca;
}

/** The host that has the CA key. It keeps a copy of the certificates that it has issued. */
function caHostOf(dir: string, { ca, caKey }: { readonly ca: string; readonly caKey: string }) {
  writeFileSync(join(dir, "ca.crt"), ca);
  writeFileSync(join(dir, "ca.key"), caKey, { mode: 0o600 });
  const copiesOf = (member: TierProcess): [here: string, there: string][] => [
    [join(dir, "ca.crt"), filesOf(member).ca],
    [join(dir, `member-${member.id}.crt`), filesOf(member).cert],
    [join(dir, `member-${member.id}.key`), filesOf(member).key],
  ];
  return {
    duckctl: (...args: readonly string[]) => runDuckctl([...args, "--dir", dir]),
    fetch: (member: TierProcess) => copiesOf(member).forEach(([here, there]) => copyFileSync(there, here)),
    deliver: (member: TierProcess) => copiesOf(member).forEach(([here, there]) => copyFileSync(here, there)),
  };
}

function filesOf({ file }: TierProcess): TlsConfig {
  return readFileConfig(file).coordinator.tls ?? assert.fail();
}

/** Holds up the log writes below each added folder until `release`. */
function stallingDisks(t: TestContext) {
  const folders: string[] = [];
  let resume = (): void => undefined;
  const released = new Promise<void>((resolve) => (resume = resolve));
  const open = realDisk.open.bind(realDisk);
  t.mock.method(realDisk, "open", async (...args: Parameters<typeof open>) => {
    const file = await open(...args);
    const stalling =
      (write: typeof file.write): typeof file.write =>
      async (...what) => {
        if (folders.some((folder) => args[0].startsWith(folder))) await released;
        return write(...what);
      };
    return {
      ...file,
      write: stalling(file.write.bind(file)),
      writeDurably: stalling(file.writeDurably.bind(file)),
    };
  });
  return { add: (folder: string) => folders.push(folder), release: resume };
}
