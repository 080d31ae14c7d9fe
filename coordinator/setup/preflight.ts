/** Checks that run before `init` or `join` changes anything. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import { parseConfigText } from "../../common/config/load.js";
import { isWritable } from "../../common/config/files/state-dir.js";
import { ClusterduckError, causedBy, messageOf, tryOr } from "../../common/errors.js";
import { assertCanListen } from "../../common/grpc/server.js";
import { packageRoot } from "../../common/package-root.js";
import { parseCertificates } from "../../common/tls/certificate.js";
import { readPem } from "../../common/tls/files.js";
import { readTierFile } from "../members/tier-file.js";
import type { TierFile } from "../members/tier-file.js";
import type { HostPlan } from "./host-plan.js";

const SAMPLES = [
  join(packageRoot(), "examples", "clusterduck.yaml"),
  "/usr/share/doc/clusterduck/examples/clusterduck.yaml",
];

/** The text of a configuration file, or null if it is missing, empty or the unmodified sample. */
export async function readCustomConfig(file: string): Promise<string | null> {
  const text = await readPem(file);
  if (text === null || text.trim() === "") return null;
  return (await Promise.all(SAMPLES.map(readPem))).includes(text) ? null : text;
}

/** Whether the file configures an agent and nothing else. */
export function isAgentOnly(text: string): boolean {
  return tryOr(() => Object.keys(parse(text) as object).join() === "agent", false);
}

/**
 * Checks that the setup would not overwrite a configuration.
 * @param pinnedCa The fingerprint of the CA that the join token pins; null for `init`.
 * @returns The file's text if it configures only an agent that trusts this CA; null if there is nothing to keep.
 * @throws ClusterduckError CONFLICT for any other configuration.
 */
export async function checkExistingConfig(file: string, pinnedCa: string | null): Promise<string | null> {
  const text = await readCustomConfig(file);
  if (text === null) return null;
  if (pinnedCa !== null && isAgentOnly(text) && (await agentTrusts(text, file, pinnedCa))) return text;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot set up a coordinator: the configuration "${file}" already exists`,
    "Nothing was changed. If this host is already set up, `duckctl coordinators add ID` prints a join command for another host. Otherwise move the file away, or use --dir",
  );
}

async function agentTrusts(text: string, file: string, pinnedCa: string): Promise<boolean> {
  const { tls } = parseConfigText(text, file).agent;
  const pem = tls === null ? null : await readPem(tls.ca);
  return pem !== null && parseCertificates(pem, "agent.tls.ca").some((each) => each.fingerprint === pinnedCa);
}

/**
 * Checks that the directories are writable and empty, and that the ports are free.
 * @returns The tier file of an interrupted `join`, or null if the data directory is empty.
 * @throws ClusterduckError CONFLICT, DISK_FAILED, INVALID_ARGUMENT, LISTEN_FAILED
 */
export async function checkHostIsFree(
  plan: HostPlan,
  { hasAgent }: { readonly hasAgent: boolean },
): Promise<TierFile | null> {
  const { configFile, tlsDir, dataDir, listen } = plan;
  for (const folder of [dirname(configFile), tlsDir, dataDir]) assertWritable(folder);
  const existing = await readTierFile(dataDir);
  const unfinished = existing?.hasLog === false && existing.promised === null ? existing : null;
  await assertEmpty(dataDir, "the data directory", unfinished === null ? [] : ["tier.json"]);
  await assertEmpty(tlsDir, "the certificate directory", []);
  // An agent with the state of another installation would start, and then refuse to connect.
  if (hasAgent) await assertEmpty(plan.agentDir, "the agent's state directory", []);
  const ports = Object.values(listen).flatMap(({ port }) => (port === 0 ? [] : [port]));
  if (new Set(ports).size < ports.length)
    throw new ClusterduckError("INVALID_ARGUMENT", "--port, --raft-port and --http-port must be different");
  for (const [flag, listenConfig] of [
    ["--port", listen.grpc],
    ["--raft-port", listen.raft],
    ["--http-port", listen.http],
  ] as const) {
    await assertCanListen(listenConfig).catch((cause: unknown) => {
      const hint = `Free the port, or choose another one with ${flag}`;
      throw new ClusterduckError("LISTEN_FAILED", messageOf(cause), { cause, hint });
    });
  }
  return unfinished;
}

function assertWritable(folder: string): void {
  if (!existsSync(folder)) return assertWritable(dirname(folder));
  if (isWritable(folder)) return;
  throw new ClusterduckError(
    "DISK_FAILED",
    `Cannot set up a coordinator: no permission to write to "${folder}"`,
    "Run this as root, or choose a directory of your own with --dir",
  );
}

async function assertEmpty(folder: string, what: string, allowed: readonly string[]): Promise<void> {
  const names = await readdir(folder).catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === "ENOENT") return [];
    throw causedBy(cause, "DISK_FAILED", `Cannot read "${folder}"`);
  });
  if (names.every((name) => name === "lost+found" || allowed.includes(name))) return;
  throw new ClusterduckError("CONFLICT", `Cannot set up a coordinator: ${what} "${folder}" is not empty`, {
    hint: "Nothing was changed. If it is not in use, move it away; or use --dir",
  });
}
