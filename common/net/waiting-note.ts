/**
 * A coordinator that waits for its peers or for etcd keeps its port closed, so that clients move on to another one. A file
 * in the control socket's directory explains the wait to the commands on its host.
 */
import { rmSync, writeFileSync } from "node:fs";
import type { ListenConfig } from "../config/schema/values.js";
import { ClusterduckError, tryOr } from "../errors.js";
import { parseAddress } from "../model/address.js";
import { identifyProcess, isRunning } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";
import { readJsonOrNull } from "../system/read-or-empty.js";
import { localAddresses } from "./host-identity.js";
import { socketPathsFor, trustedSocketPaths } from "./local-socket.js";
import { isLoopbackHost } from "./loopback.js";

export type StartupWait = {
  /** Such as "waiting for etcd". */
  readonly message: string;
  readonly hint: string | undefined;
};

type WaitingNote = StartupWait & {
  readonly id: string;
  /** The hosts in the coordinator's own addresses, which may be names. */
  readonly hosts: readonly string[];
};

const SUFFIX = ".waiting";

/** Returns a function that removes the note. Never throws, because a coordinator can start without it. */
export function writeWaitingNote(listen: ListenConfig, note: WaitingNote): () => void {
  try {
    // The last path is specific to this network namespace.
    const path = `${socketPathsFor(listen).at(-1)}${SUFFIX}`;
    writeFileSync(path, JSON.stringify({ ...note, writer: identifyProcess(process.pid) }), { mode: 0o600 });
    return () => tryOr(() => rmSync(path), undefined);
  } catch {
    return () => undefined;
  }
}

/** The error for an unreachable address that belongs to a waiting coordinator on this host. Otherwise undefined. */
export function waitingCoordinatorError(server: string): ClusterduckError | undefined {
  const address = tryOr(() => parseAddress(server), null);
  if (address?.kind !== "tcp") return undefined;
  for (const path of trustedSocketPaths(address)) {
    const note = readJsonOrNull<WaitingNote & { readonly writer: ProcessId | null }>(`${path}${SUFFIX}`);
    if (!note?.writer || !isRunning(note.writer)) continue;
    if (!isLoopbackHost(address.host) && ![...note.hosts, ...localAddresses()].includes(address.host))
      continue;
    const message = `Coordinator "${note.id}" at ${server} is running, but not ready: ${note.message}`;
    return new ClusterduckError("UNREACHABLE", message, { hint: note.hint });
  }
  return undefined;
}
