/** The state that another installation has left on a host that joins. */
import { existsSync } from "node:fs";
import { mkdtemp, rename } from "node:fs/promises";
import { basename, join } from "node:path";
import { resetFencingTokens } from "../appliers/file/reset-tokens.js";
import { AGENT_STATE_FILE, backupRoot } from "../../common/config/files/state-dir.js";
import { ClusterduckError, causedBy } from "../../common/errors.js";
import { mapValues } from "../../common/map-values.js";
import { isRunning } from "../../common/process/processes.js";
import { ServerNotes } from "../servers/server-notes.js";
import { SERVICES_FILE, StateStore } from "../state-store.js";
import { isAgentRunning } from "../status.js";

/**
 * The ID of the installation that the saved state belongs to, if it is not `clusterId`. Otherwise null.
 * @throws ClusterduckError CONFLICT while that state is in use, and like `StateStore.load`, as the next start would.
 */
export async function findFormerInstallation(stateDir: string, clusterId: string): Promise<string | null> {
  const { clusterId: former } = await new StateStore(stateDir).load();
  if (former === "" || clusterId === "" || former === clusterId) return null;
  const inUse = (what: string, hint: string): ClusterduckError =>
    new ClusterduckError(
      "CONFLICT",
      `Cannot join installation ${clusterId}: ${what} is running for installation ${former}, with state_dir "${stateDir}"`,
      {
        hint: `Nothing was changed, and the token is unused. ${hint}, then run this command again with --move`,
      },
    );
  // The agent may be fencing a Redis primary for that installation, so only an operator may stop it.
  if (await isAgentRunning(stateDir))
    throw inUse("an agent", "Stop it with systemctl stop duck-agent, or duck-agent stop");
  for (const { name, server, keeper } of new ServerNotes(stateDir).all()) {
    const alive = [keeper, server].find((each) => each !== null && isRunning(each));
    if (alive) throw inUse(`server "${name}"`, `Stop process ${alive.pid}`);
  }
  return former;
}

/**
 * Moves the state to a new directory, and returns its path. Backups and the data of pool servers move too, because the
 * new installation would delete them in time.
 * @throws ClusterduckError DISK_FAILED
 */
export async function setAsideState(stateDir: string): Promise<string> {
  // The file with the installation's ID moves last, so that the next join finishes an interrupted move.
  const paths = [
    backupRoot(stateDir),
    new ServerNotes(stateDir).dir,
    ...["runs", SERVICES_FILE, AGENT_STATE_FILE].map((name) => join(stateDir, name)),
  ];
  try {
    return await leaveInstallation(stateDir, paths);
  } catch (cause) {
    const hint = "Fix the cause, then run this command again; it needs no new token";
    throw causedBy(cause, "DISK_FAILED", "Cannot move the state of the former installation", hint);
  }
}

/**
 * Prepares the state of a stopped agent for an installation that has replaced its own. The assignment and the fencing
 * memory stay, so that a primary stays writable and a former primary stays fenced. Returns the backups' new directory.
 */
export async function carryOverState(stateDir: string, clusterId: string): Promise<string> {
  const store = new StateStore(stateDir);
  const state = await store.load();
  const paths = [backupRoot(stateDir), join(stateDir, "runs"), join(stateDir, SERVICES_FILE)];
  const archive = await leaveInstallation(stateDir, paths);
  // The new leader may use the same ID for other lease terms.
  const fencing = mapValues(state.fencing, ({ terms, ...memory }) => ({
    ...memory,
    terms: terms && { ...terms, id: "former" },
  }));
  await store.save({ ...state, clusterId, coordinators: [], fencing });
  return archive;
}

/** Resets the appliers' log positions, and moves `paths` to a new directory, which it returns. */
async function leaveInstallation(stateDir: string, paths: readonly string[]): Promise<string> {
  for (const kind of ["haproxy", "nginx", "envoy", "template"] as const)
    await resetFencingTokens(stateDir, kind);
  const archive = await mkdtemp(join(stateDir, "former-installation-"));
  for (const path of paths) if (existsSync(path)) await rename(path, join(archive, basename(path)));
  return archive;
}
