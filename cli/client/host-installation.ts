/** What this host's configuration file offers to a duckctl that was given no server and has no control socket. */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname, join } from "node:path";

import { DEFAULT_CONFIG_PATH } from "../../common/config/defaults.js";
import { AGENT_STATE_FILE } from "../../common/config/files/state-dir.js";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { asRoot, isSystemdService, startCommandOf } from "../../common/daemon/systemd/installed-service.js";
import { tryOr } from "../../common/errors.js";
import { isLocalAddress } from "../../common/net/loopback.js";
import { readJsonOrNull } from "../../common/system/read-or-empty.js";
import type { CliIo } from "../io.js";

export type HostInstallation = {
  /** All coordinators that this host knows, with its admin certificate. Absent if this user has no such access. */
  readonly access?: { readonly servers: readonly string[]; readonly tls: TlsConfig };
  /** What to do if the local coordinator cannot be reached. Absent if clusterduck is not installed as a service. */
  readonly hint?: string;
};

const PROGRAM = "duck-coordinator";
const AS_ROOT =
  "sudo duckctl …, or connect with --cacert and an access token (sudo duckctl access create NAME)";

export async function readHostInstallation(env: CliIo["env"]): Promise<HostInstallation> {
  const file = DEFAULT_CONFIG_PATH;
  if (!existsSync(file)) {
    const hint = `this host is not set up: run ${asRoot(`${PROGRAM} init`)}, or name a coordinator with --server HOST:PORT`;
    return isSystemdService(PROGRAM, file) ? { hint } : {};
  }
  if (!mayRead(file)) return { hint: AS_ROOT };
  const [{ readDaemonSections }, { leafFiles }] = await Promise.all([
    import("../../common/config/load.js"),
    import("../../common/tls/files.js"),
  ]);
  const { coordinator, agent } = readDaemonSections(file, env);
  const state = readJsonOrNull<{ coordinators?: readonly string[] }>(join(agent.stateDir, AGENT_STATE_FILE));
  const servers = [...new Set([...agent.coordinators, ...(state?.coordinators ?? [])])];
  const remote = servers.filter((server) => !isLocalAddress(server));
  if (coordinator.tls === null && remote.length > 0)
    return {
      hint: `this host has only an agent: run duckctl on a coordinator host, or add --server ${remote.join(",")} with --cacert and --token`,
    };
  const hint = `start this host's coordinator: ${startCommandOf(PROGRAM, file)}`;
  if (coordinator.tls === null) return { hint };
  const { ca } = coordinator.tls;
  const tls = { ca, ...leafFiles(dirname(ca), { role: "client", name: "admin" }) };
  if (!existsSync(tls.key)) return { hint };
  return mayRead(tls.key) ? { access: { servers, tls }, hint } : { hint: AS_ROOT };
}

function mayRead(path: string): boolean {
  return tryOr(() => accessSync(path, constants.R_OK) === undefined, false);
}
