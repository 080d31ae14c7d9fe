/** Finds the process of a local Redis server in /proc. Source: proc(5). */
import { readdirSync } from "node:fs";
import { readFile, readdir, readlink } from "node:fs/promises";
import { tryOr } from "../errors.js";
import { readProcFile } from "../system/read-or-empty.js";
import { numberOf } from "./info-text.js";
import type { InfoFields } from "./info-text.js";
import { readMainThread, watchRedisProcess } from "./process-activity.js";
import type { RedisProcess } from "./process-activity.js";
import { groupBy } from "../group-by.js";
import { memoizeForTurn } from "../memoize.js";

/** USER_HZ, the unit of times in /proc. It is 100 on every architecture that Node supports. */
const TICKS_PER_SECOND = 100;
/** Redis reports whole seconds, and the INFO reply may have waited to be read. */
const UPTIME_TOLERANCE_SECONDS = 5;
/** A renamed program is recognized by the background thread that every server has. */
const THREAD_NAME = /^(redis|valkey|keydb|bio_close_file)/;

/** What `findRedisProcess` reads of INFO. */
export const PROCESS_FIELDS = ["process_id", "uptime_in_seconds", "tcp_port"];

type Candidate = {
  readonly pid: number;
  readonly process: RedisProcess;
  /** The process is as old as the server. A start script that waits before `exec`, or a clock step, makes this false. */
  readonly hasSameAge: boolean;
  /** From the process title, such as "redis-server 10.0.0.1:6379". Any user can read it. */
  readonly title: { readonly host: string; readonly port: number } | null;
};

/**
 * Narrows the visible processes down by PID, by listening socket, and by the caller's own connection. Null if the process
 * is not visible, or cannot be told from another one. Never rejects.
 * @param fields The `server` section of a recent INFO reply.
 * @param readClientInfo Sends CLIENT INFO on the same connection. Called only if nothing else identifies the process.
 */
export async function findRedisProcess(
  fields: InfoFields,
  readClientInfo: () => Promise<unknown> = async () => "",
): Promise<RedisProcess | null> {
  const reportedPid = numberOf(fields, "process_id");
  const uptimeSeconds = numberOf(fields, "uptime_in_seconds");
  if (reportedPid === undefined || uptimeSeconds === undefined) return null;
  const port = numberOf(fields, "tcp_port") ?? 0;
  const startSeconds = Number.parseFloat(readProcFile("uptime")) - uptimeSeconds;
  const candidatesAmong = (pids: readonly number[]): readonly Candidate[] =>
    pids
      .filter((pid) => innermostPid(pid) === reportedPid && isRedis(pid))
      .flatMap((pid) => readCandidate(pid, startSeconds));

  const [direct] = candidatesAmong([reportedPid]);
  if (direct?.hasSameAge === true && (direct.title?.port ?? port) === port) return direct.process;

  // A server in a container reports its PID in that container's namespace.
  const visible = candidatesAmong(pidsByInnermostPid().get(reportedPid) ?? []);
  const titled = visible.filter(({ title }) => (title?.port ?? port) === port);
  const listening = port === 0 ? titled : await owning(titled, { local: port, remote: 0 });
  if (listening.length === 0) return null;
  const listener = onlyOne(listening);
  if (listener?.hasSameAge === true) return listener.process;

  const connected = await withConnection(listening, String(await readClientInfo().catch(() => "")));
  const identified = onlyOne(connected);
  if (identified !== undefined) return identified.process;
  // The exit of a process that is only likely to be the server proves nothing.
  const likely = listener ?? onlyOne(listening.filter(({ hasSameAge }) => hasSameAge));
  return likely === undefined ? null : { activity: () => likely.process.activity() };
}

/**
 * For a server that has never responded: the only Redis process that listens on the port in the caller's network. It is
 * a guess, so its exit proves nothing. Never rejects.
 */
export async function guessRedisProcess(port: number): Promise<RedisProcess | null> {
  const titled = (pidsByTitlePort().get(port) ?? []).filter(isRedis).flatMap((pid) => readCandidate(pid, 0));
  const likely = onlyOne(await owning(titled, { local: port, remote: 0, network: "self" }));
  return likely === undefined ? null : { activity: () => likely.process.activity() };
}

/** The searches for many servers share these scans, whose total cost would otherwise grow with the square of their number. */
const pidsByInnermostPid = memoizeForTurn(() => groupBy(numberedEntries("/proc"), innermostPid));
const pidsByTitlePort = memoizeForTurn(() =>
  groupBy(numberedEntries("/proc"), (pid) => readTitle(pid)?.port),
);

/** CLIENT INFO describes the connection as the server sees it, so this works behind NAT and a container's port proxy. */
async function withConnection(
  candidates: readonly Candidate[],
  clientInfo: string,
): Promise<readonly Candidate[]> {
  const fields = clientInfo.split(" ");
  const [remote, local] = ["addr=", "laddr="].map((key) =>
    splitHostPort(fields.find((field) => field.startsWith(key))?.slice(key.length)),
  );
  if (remote == null || local == null) return [];
  const owners = await owning(candidates, { local: local.port, remote: remote.port });
  return owners.length > 1 ? owners.filter(({ title }) => title?.host === local.host) : owners;
}

async function owning(
  candidates: readonly Candidate[],
  ports: Parameters<typeof mayOwnSocket>[1],
): Promise<readonly Candidate[]> {
  const owners: Candidate[] = [];
  for (const candidate of candidates) if (await mayOwnSocket(candidate.pid, ports)) owners.push(candidate);
  return owners;
}

function onlyOne(candidates: readonly Candidate[]): Candidate | undefined {
  return candidates.length === 1 ? candidates[0] : undefined;
}

function readCandidate(pid: number, startSeconds: number): Candidate | [] {
  const thread = readMainThread(pid);
  if (thread === null || thread.isExiting) return [];
  return {
    pid,
    process: watchRedisProcess(pid, thread.startTicks),
    hasSameAge: Math.abs(thread.startTicks / TICKS_PER_SECOND - startSeconds) <= UPTIME_TOLERANCE_SECONDS,
    title: readTitle(pid),
  };
}

function readTitle(pid: number): Candidate["title"] {
  return splitHostPort(readProcFile(`${pid}/cmdline`).split("\0")[0]?.split(" ")[1]);
}

function splitHostPort(text = ""): Candidate["title"] {
  const [, host, port] = /^(.+):(\d{1,5})$/.exec(text) ?? [];
  return host === undefined ? null : { host: host.replaceAll(/[[\]]/g, ""), port: Number(port) };
}

function isRedis(pid: number): boolean {
  return numberedEntries(`/proc/${pid}/task`).some((thread) =>
    THREAD_NAME.test(readProcFile(`${pid}/task/${thread}/comm`)),
  );
}

/** The ID of the process in its own PID namespace. For a thread, that of its process. */
function innermostPid(pid: number): number {
  const line = readProcFile(`${pid}/status`)
    .split("\n")
    .find((each) => each.startsWith("NStgid:"));
  return line === undefined ? pid : Number(line.split("\t").at(-1));
}

function numberedEntries(directory: string): readonly number[] {
  return tryOr(() => readdirSync(directory), [])
    .map(Number)
    .filter(Number.isInteger);
}

/**
 * Whether a process has a TCP socket with these ports. A listening socket has the remote port 0. If the process belongs
 * to another user, its file descriptors are hidden, and any socket in its network namespace counts.
 * Source: proc_net_tcp in the Linux documentation.
 */
async function mayOwnSocket(
  pid: number,
  ports: { readonly local: number; readonly remote: number; readonly network?: "self" },
): Promise<boolean> {
  const tables = await socketTablesOf(String(ports.network ?? pid));
  const row = new RegExp(`:${hex(ports.local)} \\w+:${hex(ports.remote)} (?:01|0A) (.*)`, "g");
  const sockets = [...tables.matchAll(row)].map(([, rest = ""]) => `socket:[${rest.split(/ +/)[5]}]`);
  if (sockets.length === 0) return false;
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  let isHidden = true;
  // One at a time, so that a server with many clients does not fill the thread pool.
  for (const descriptor of descriptors.map(Number).sort((left, right) => left - right)) {
    const target = await readlink(`/proc/${pid}/fd/${descriptor}`).catch(() => "");
    if (sockets.includes(target)) return true;
    if (target !== "") isHidden = false;
  }
  // A process that has exited during the search shows no descriptors either.
  return isHidden && readMainThread(pid)?.isExiting === false;
}

/**
 * The reads in progress. A table can have megabytes, and hundreds of searches may begin together. A search looks for its
 * connection only after a read for the listening socket has ended, so it never joins a read that is older than the connection.
 */
const tableReads = new Map<string, Promise<string>>();

function socketTablesOf(owner: string): Promise<string> {
  const read = (name: string): Promise<string> =>
    readFile(`/proc/${owner}/net/${name}`, "latin1").catch(() => "");
  const tables =
    tableReads.get(owner) ??
    Promise.all(["tcp", "tcp6"].map(read))
      .then((texts) => texts.join(""))
      .finally(() => tableReads.delete(owner));
  tableReads.set(owner, tables);
  return tables;
}

function hex(port: number): string {
  return port.toString(16).toUpperCase().padStart(4, "0");
}
