/* Reads the state of the running worker through the runtime API. */
import { GENERATION_VARIABLE } from "../../common/model/generation.js";
import type { OwnedServer } from "../file/driver.js";
import type { RuntimeChannel } from "./cli.js";
import { readStats } from "./stats.js";

/** One server as the running worker has it. */
export type RunningServer = {
  readonly backend: string;
  readonly name: string;
  /** Resolved IP, or "-". */
  readonly host: string;
  readonly port: number;
  /** In maintenance by configuration or command. */
  readonly isDisabled: boolean;
  /** Drained by command: it takes nothing new, whatever its weight. */
  readonly isDraining: boolean;
  /** HAProxy asks an agent about it, and goes by its last word until there is another. */
  readonly hasAgent: boolean;
  /** By a check, or by an agent's word; also while it is in maintenance. */
  readonly isDown: boolean;
  readonly weight: number;
  /** The weight it was started with. */
  readonly initialWeight: number;
};

export type RunningProxy = {
  /** Process id and start time, so that a reused process id is no proof; null when it does not say. */
  readonly worker: string | null;
  /** Value of the generation marker, empty when the configuration has none. */
  readonly marker: string;
  /** Not known: the marker tells more. */
  readonly isYoungerThanFile: false;
  /** Key: `backend/name`. */
  readonly servers: ReadonlyMap<string, RunningServer>;
  /** Servers, by key, that an agent called down before it went: nobody would ever take that back. */
  readonly orphans: ReadonlySet<string>;
};

/** How the runtime API names a server. */
export function serverKey({ backend, name }: Pick<OwnedServer, "backend" | "name">): string {
  return `${backend}/${name}`;
}

/** Backends asked one by one up to here; beyond it, all at once. */
const FEW_BACKENDS = 8;

/** What the worker runs. @throws ClusterduckError UNREACHABLE or TIMED_OUT. */
export async function inspect(channel: RuntimeChannel, backends: ReadonlySet<string>): Promise<RunningProxy> {
  const states =
    backends.size <= FEW_BACKENDS
      ? [...backends].map((backend) => `show servers state ${backend}`)
      : ["show servers state"];
  const text = await channel.run([`show env ${GENERATION_VARIABLE}`, "show info", ...states]);
  const pid = /^Pid: (\d+)$/m.exec(text)?.[1];
  const startedAt = /^Start_time_sec: (\d+)$/m.exec(text)?.[1];
  const servers = parseServersState(text);
  return {
    worker: pid === undefined ? null : `${pid}@${startedAt ?? ""}`,
    marker: new RegExp(`^${GENERATION_VARIABLE}=(.*)$`, "m").exec(text)?.[1] ?? "",
    isYoungerThanFile: false,
    servers,
    orphans: await orphansOf(channel, servers),
  };
}

/** Only `show stat` tells them, which is dear: it is asked when there may be some. */
async function orphansOf(
  channel: RuntimeChannel,
  servers: ReadonlyMap<string, RunningServer>,
): Promise<ReadonlySet<string>> {
  const suspects = [...servers.values()].filter((each) => each.hasAgent && each.isDown && !each.isDisabled);
  const backends = new Set(suspects.map(({ backend }) => backend));
  const texts = [...backends].map((backend) => channel.run([`show stat ${backend} 4 -1`]));
  return new Set((await Promise.all(texts)).flatMap(parseOrphans));
}

/** Finds the servers in `show stat` that an agent check marked down and whose agent is now unreachable. */
export function parseOrphans(text: string): readonly string[] {
  return readStats(text)
    .filter((row) => row["status"] === "DOWN (agent)" && /L4(CON|TOUT)$/.test(row["agent_status"] ?? ""))
    .map(({ pxname = "", svname = "" }) => serverKey({ backend: pxname, name: svname }));
}

/** Forced maintenance (by command, or by `disabled` at the start). Source: management manual, "show servers state". */
const FORCED_MAINTENANCE = 0x01;
const FORCED_DRAIN = 0x08;
const AGENT_ENABLED = 0x04;

const COLUMNS = [
  ...["be_name", "srv_name", "srv_addr", "srv_port", "srv_admin_state", "srv_op_state"],
  ...["srv_agent_state", "srv_uweight", "srv_iweight"],
];

/** Reads the table of `show servers state`, by the names in its header. */
export function parseServersState(text: string): ReadonlyMap<string, RunningServer> {
  const servers = new Map<string, RunningServer>();
  let places: readonly number[] = [];
  for (const line of text.split("\n")) {
    if (line.startsWith("# be_id ")) {
      const header = line.slice(2).split(" ");
      places = COLUMNS.map((name) => header.indexOf(name));
    }
    if (!/^\d+ \S+ \d+ \S+ /.test(line)) continue;
    const cells = line.split(" ");
    const [backend = "", name = "", host = "", port, admin, operation, agent, weight, initialWeight] =
      places.map((place) => cells[place]);
    const server = {
      backend,
      name,
      host,
      port: Number(port),
      isDisabled: (Number(admin) & FORCED_MAINTENANCE) !== 0,
      isDraining: (Number(admin) & FORCED_DRAIN) !== 0,
      isDown: operation === "0",
      hasAgent: (Number(agent) & AGENT_ENABLED) !== 0,
      weight: Number(weight),
      initialWeight: Number(initialWeight),
    };
    servers.set(serverKey(server), server);
  }
  return servers;
}
