/**
 * Simulated hosts for programs under test: one network namespace each on a shared bridge, with partitions and packet
 * loss between them. Requires Linux, root, iproute2 and nftables.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { setTimeout as delay } from "node:timers/promises";

import { killIfRunning } from "./processes.js";

/** The packets to drop. All others are delivered. */
export type NetworkFaults = {
  /**
   * One-way partitions: packets from the first host to the second are dropped, or only those to these TCP ports.
   * With `reset`, the firewall responds to them with a TCP reset.
   */
  readonly cuts: readonly (readonly [
    from: string,
    to: string,
    ports?: readonly number[] | undefined,
    response?: "reset" | undefined,
  ])[];
  /** Random packet loss between hosts, from 0 to 100. */
  readonly lossPercent: number;
  /** Hosts whose firewall answers every TCP packet from the other hosts with a reset. */
  readonly resetting?: readonly string[];
};

export const NO_NETWORK_FAULTS: NetworkFaults = { cuts: [], lossPercent: 0 };

/** The test process, as the source of a partition in `cuts`. */
export const TEST_HOST = "test";

export type Network = {
  /** The IP address of a host. The test process can reach it regardless of partitions and packet loss. */
  readonly addressOf: (host: string) => string;
  /** A command prefix that runs a program on that host. It execs the program, so signals to the pid reach it. */
  readonly on: (host: string) => readonly string[];
  /** Replaces the current faults, and resolves when the new ones are in effect. */
  readonly become: (faults: NetworkFaults) => Promise<void>;
  /** Partitions a host from the others. The kernel ends the partition, so a busy machine does not prolong it. */
  readonly partitionFor: (host: string, durationMs: number) => Promise<void>;
  /** Takes the host's link down, so that the host sends nothing more, not even a TCP reset. */
  readonly unplug: (host: string) => Promise<void>;
  /** Connects an unplugged host with a new network stack, which knows none of the earlier connections. */
  readonly reboot: (host: string) => Promise<void>;
  /** Removes everything. Idempotent. */
  readonly close: () => Promise<void>;
};

const RESET = "meta l4proto tcp reject with tcp reset";
const PREFIX = "duck-";
const NAMESPACES = "/var/run/netns";
/** Reserved for network benchmarks (RFC 2544), so it does not overlap a real network. */
const SUBNETS = "198.18";

/** The reason to skip tests that need network namespaces, or null if they work on this machine. */
export async function namespacesProblem(): Promise<string | null> {
  if (process.platform !== "linux") return "network namespaces need Linux";
  if (process.getuid?.() !== 0) return "network namespaces need root";
  const name = `${PREFIX}${process.pid}-try`;
  try {
    await run(["ip", "netns", "add", name]);
  } catch (thrown) {
    return `no network namespaces here (iproute2): ${errorMessage(thrown)}`;
  }
  try {
    await run(["ip", "netns", "exec", name, "nft", "-f", "-"], rulesFor(["192.0.2.1"], [], 1));
    return null;
  } catch (thrown) {
    return `no packet filter here (nftables): ${errorMessage(thrown)}`;
  } finally {
    await run(["ip", "netns", "del", name]);
  }
}

/** Gives each network of this process its own names. */
let networkCount = 0;
/** Networks are created in turn, because each one searches for a subnet that is not in use. */
let creating: Promise<unknown> = Promise.resolve();

/** @throws Error with the output of the command that failed, after cleaning up. */
export function createNetwork(hosts: readonly string[]): Promise<Network> {
  const network = creating.then(() => buildNetwork(hosts));
  creating = network.catch(() => undefined);
  return network;
}

async function buildNetwork(hosts: readonly string[]): Promise<Network> {
  await removeOrphans();
  const id = `${process.pid}-${networkCount++}`;
  const namePrefix = `${PREFIX}${id}-`;
  const namespaceOf = (host: string): string => `${namePrefix}${host}`;
  const hub = namespaceOf("hub");
  const hostLink = `dk${id}`;
  const subnet = freeSubnet();
  const addressOf = (host: string): string =>
    `${subnet}.${host === TEST_HOST ? 1 : hosts.indexOf(host) + 11}`;
  const ipIn = (name: string, ...command: readonly string[]): Promise<void> =>
    run(["ip", "-n", name, ...command]);
  const addHost = async (host: string): Promise<void> => {
    const name = namespaceOf(host);
    // The same address after a reboot keeps the peers' ARP entries valid.
    const mac = `02:00:00:00:00:${(hosts.indexOf(host) + 16).toString(16)}`;
    await run(["ip", "netns", "add", name]);
    await run(
      ["ip", "-n", hub, "-batch", "-"],
      `link add ${host} type veth peer name eth0 address ${mac} netns ${name}\nlink set ${host} master bridge up\n`,
    );
    await run(
      ["ip", "-n", name, "-batch", "-"],
      `address add ${addressOf(host)}/24 dev eth0\nlink set eth0 up\nlink set lo up\n`,
    );
  };
  let isClosed = false;
  const close = async (): Promise<void> => {
    if (isClosed) return;
    isClosed = true;
    // Delete the link explicitly: the kernel removes namespaces asynchronously, and the next network needs it gone.
    await run(["ip", "link", "delete", hostLink]).catch(() => undefined);
    await removeNamespaces((name) => name.startsWith(namePrefix));
  };
  try {
    await run(["ip", "netns", "add", hub]);
    await ipIn(hub, "link", "add", "bridge", "type", "bridge");
    await ipIn(hub, "link", "set", "bridge", "up");
    await run(["ip", "link", "add", hostLink, "type", "veth", "peer", "name", "test", "netns", hub]);
    await run(["ip", "address", "add", `${subnet}.1/24`, "dev", hostLink]);
    await run(["ip", "link", "set", hostLink, "up"]);
    await ipIn(hub, "link", "set", "test", "master", "bridge", "up");
    for (const host of hosts) await addHost(host);
  } catch (thrown) {
    await close();
    throw thrown;
  }
  return {
    addressOf,
    on: (host) => ["ip", "netns", "exec", namespaceOf(host)],
    become: async ({ cuts, lossPercent, resetting = [] }) => {
      await Promise.all(
        hosts.map((host) => {
          const peers = hosts.filter((other) => other !== host).map(addressOf);
          const blocked = cuts
            .filter(([, to]) => to === host)
            .map(([from, , ports, response]) => {
              const match = addressOf(from) + (ports ? ` tcp dport { ${ports.join(", ")} }` : "");
              return `${match} ${response === "reset" ? RESET : "drop"}`;
            });
          return run(
            [...["ip", "netns", "exec", namespaceOf(host)], "nft", "-f", "-"],
            rulesFor(peers, blocked, lossPercent, resetting.includes(host)),
          );
        }),
      );
    },
    partitionFor: async (host, durationMs) => {
      await run(["ip", "netns", "exec", hub, "nft", "-f", "-"], timedRulesFor(host, durationMs));
      await delay(durationMs);
    },
    unplug: (host) => ipIn(hub, "link", "set", host, "down"),
    reboot: async (host) => {
      await ipIn(hub, "link", "delete", host);
      await run(["ip", "netns", "del", namespaceOf(host)]);
      await addHost(host);
    },
    close,
  };
}

/** The nftables rules for one host. They replace the old ones in one transaction, so no packet slips through. */
function rulesFor(
  peers: readonly string[],
  blocked: readonly string[],
  lossPercent: number,
  resets = false,
): string {
  const drops = [
    ...(resets ? [`ip saddr { ${peers.join(", ")} } ${RESET}`] : []),
    ...blocked.map((rule) => `ip saddr ${rule}`),
    ...(lossPercent > 0
      ? [`ip saddr { ${peers.join(", ")} } numgen random mod 1000 < ${Math.round(lossPercent * 10)} drop`]
      : []),
  ];
  return `add table inet duck
delete table inet duck
table inet duck {
  chain arriving {
    type filter hook input priority 0; policy accept;
    ${drops.join("\n    ")}
  }
}
`;
}

function timedRulesFor(host: string, durationMs: number): string {
  return `table bridge duck {
  set ports { type ifname; flags timeout; elements = { "${host}" timeout ${durationMs}ms }; }
  chain passing {
    type filter hook forward priority 0; policy accept;
    iifname @ports oifname != "test" ether type ip drop
    oifname @ports iifname != "test" ether type ip drop
  }
}
`;
}

function freeSubnet(): string {
  const taken = new Set(
    Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []),
  );
  for (let tried = 0; tried < 251; tried++) {
    // Processes with consecutive IDs start far apart, because each may create several networks at the same time.
    const subnet = `${SUBNETS}.${(process.pid * 16 + networkCount + tried) % 251}`;
    if (!taken.has(`${subnet}.1`)) return subnet;
  }
  throw new Error(`All of ${SUBNETS}.0.0/16 is in use on this host`);
}

/** Removes the namespaces of tests that were killed before they could clean up, and the programs running in them. */
async function removeOrphans(): Promise<void> {
  const isOrphan = (name: string): boolean => {
    const pid = /^duck-(\d+)-/.exec(name)?.[1];
    return pid !== undefined && !existsSync(`/proc/${pid}`);
  };
  for (const name of namespaces().filter(isOrphan)) {
    const { stdout } = spawnSync("ip", ["netns", "pids", name], { encoding: "utf8" });
    for (const pid of stdout.split("\n").filter((line) => line !== "")) killIfRunning(Number(pid));
  }
  await removeNamespaces(isOrphan);
}

function namespaces(): readonly string[] {
  return existsSync(NAMESPACES) ? readdirSync(NAMESPACES) : [];
}

async function removeNamespaces(matches: (name: string) => boolean): Promise<void> {
  // Deleting a namespace also deletes the other end of its veth pairs.
  await Promise.all(
    namespaces()
      .filter(matches)
      .map((name) =>
        run(["ip", "netns", "del", name]).catch((thrown: unknown) => {
          // Tests that start together find the same leftovers.
          if (namespaces().includes(name)) throw thrown;
        }),
      ),
  );
}

function run(command: readonly string[], input = ""): Promise<void> {
  const [program = "", ...args] = command;
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ["pipe", "ignore", "pipe"] });
    let stderr = "";
    child.stderr.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
    child.once("error", reject);
    child.once("close", (code) => {
      if (code === 0) resolve();
      else reject(new Error(`${command.join(" ")}: ${stderr.trim() || `exit code ${code}`}`));
    });
    // The write fails if the program does not exist.
    child.stdin.on("error", () => undefined);
    child.stdin.end(input);
  });
}

function errorMessage(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}
