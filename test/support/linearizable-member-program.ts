/** One member of a replicated log, with a store of registers and lists. Uses JSON lines on stdin and stdout. */
import { createInterface } from "node:readline";
import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError, hasCode } from "../../common/errors.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { silentLogger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import { openRaftLog } from "../../coordinator/log/embedded/open-raft-log.js";
import { openEtcdLog } from "../../coordinator/log/etcd/open-etcd-log.js";
import type { LogEntry, ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import { createGrpcTransport } from "../../coordinator/log/transport/grpc-transport.js";
import type { Membership } from "../../coordinator/log/raft/membership/membership.js";
import { encodeKeyValueCommand, KeyValueStore } from "../simulation/raft/key-value-store.js";
import type { KeyValueCommand, KeyValueResult } from "../simulation/raft/key-value-store.js";
import type { HistoryValue } from "./linearizability/history.js";
import { concatPieces } from "./snapshots.js";

export type MemberRequest = { readonly id: number } & (
  | { readonly command: KeyValueCommand }
  | { readonly key: string }
);
export type MemberReply =
  | { readonly id: "ready" }
  | { readonly id: number; readonly value: KeyValueResult | HistoryValue }
  /** `hasNotHappened` means that the operation has not taken effect and never will. */
  | { readonly id: number; readonly code: string; readonly hasNotHappened: boolean };

const TIMING = { heartbeatMs: 50, electionMs: 500 };
const SNAPSHOT_ENTRIES = 200;

/** With `endpoints`, the log is stored in that etcd cluster. Otherwise the members replicate it with Raft. */
const [dir = "", memberId = "", port = "", members = "[]", endpoints] = process.argv.slice(2);
const machine = new KeyValueStore();
const waiting: { readonly index: number; readonly resolve: () => void }[] = [];
/** Results of the latest commands, by index. */
const results = new Map<number, KeyValueResult>();

const log =
  endpoints === undefined ? await openWithRaft() : await openInEtcd(JSON.parse(endpoints) as string[]);
void apply();
send({ id: "ready" });
createInterface({ input: process.stdin }).on(
  "line",
  (line) => void handleRequest(JSON.parse(line) as MemberRequest),
);

async function openWithRaft(): Promise<ReplicatedLog> {
  const transport = createGrpcTransport({
    memberId,
    clusterId: "t",
    tls: null,
    electionMs: TIMING.electionMs,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  await createGrpcServer({
    listen: { host: "127.0.0.1", port: Number(port) },
    logger: silentLogger,
    services: [transport.service],
  });
  return openRaftLog({
    dir,
    memberId,
    clusterId: "t",
    address: `127.0.0.1:${port}`,
    founding: JSON.parse(members) as Membership,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    transport,
    timing: TIMING,
    segmentBytes: 256 * 1024,
    reserveBytes: 0,
  });
}

async function openInEtcd(etcdEndpoints: readonly string[]): Promise<ReplicatedLog> {
  const { log } = await openEtcdLog({
    etcd: { endpoints: etcdEndpoints, tls: null, user: null, prefix: "/duck-test" },
    memberId,
    address: "",
    // The same disk ID after a restart, so that the member does not wait for its previous lease to expire.
    diskId: memberId,
    host: "",
    leaseTtlMs: 2_000,
    clock: systemClock,
    logger: silentLogger,
    signal: new AbortController().signal,
    onWaiting: () => undefined,
  });
  return log;
}

async function handleRequest(request: MemberRequest): Promise<void> {
  const { id } = request;
  try {
    if ("key" in request) {
      await appliedUpTo(await log.readBarrier());
      send({ id, value: machine.read(request.key) });
      return;
    }
    const { index } = await log.propose(encodeKeyValueCommand(request.command));
    await appliedUpTo(index);
    const value = results.get(index);
    // The command may have arrived in a snapshot from the leader. Its result is then unknown here.
    if (value === undefined) send({ id, code: "UNKNOWN", hasNotHappened: false });
    else send({ id, value });
  } catch (thrown) {
    const code = thrown instanceof ClusterduckError ? thrown.code : String(thrown);
    send({ id, code, hasNotHappened: "key" in request || code === "NOT_LEADER" });
  }
}

/** Applies committed entries after the newest snapshot. Starts over if a snapshot has replaced the next entries. */
async function apply(): Promise<void> {
  for (;;) {
    const snapshot = await log.loadSnapshot();
    if (snapshot !== null && snapshot.last.index > machine.appliedIndex) {
      machine.restore(await concatPieces(snapshot.data));
      wake();
    }
    let base = snapshot?.last.index ?? 0;
    try {
      for await (const entry of log.entries(machine.appliedIndex, new AbortController().signal)) {
        applyOne(entry);
        if (entry.index - base < SNAPSHOT_ENTRIES) continue;
        base = entry.index;
        const last = { index: entry.index, term: entry.term };
        // Like a coordinator, the member survives a store that is unavailable, and takes the next snapshot that is due.
        await log.saveSnapshot({ last, data: [machine.save()] }).catch((thrown: unknown) => {
          if (!hasCode(thrown, "UNREACHABLE") && !hasCode(thrown, "TIMED_OUT")) throw thrown;
        });
      }
      return;
    } catch (thrown) {
      if (!(thrown instanceof ClusterduckError && thrown.code === "CONFLICT")) throw thrown;
    }
  }
}

function applyOne({ index, term, payload }: LogEntry): void {
  const kind = payload.length === 0 ? "noop" : "command";
  results.set(index, machine.apply({ index, term, kind, payload }));
  results.delete(index - 10_000);
  wake();
}

function wake(): void {
  for (let at = waiting.length - 1; at >= 0; at--) {
    const each = waiting[at];
    if (each === undefined || each.index > machine.appliedIndex) continue;
    waiting.splice(at, 1);
    each.resolve();
  }
}

async function appliedUpTo(index: number): Promise<void> {
  if (machine.appliedIndex < index) await new Promise<void>((resolve) => waiting.push({ index, resolve }));
}

function send(reply: MemberReply): void {
  process.stdout.write(`${JSON.stringify(reply)}\n`);
}
