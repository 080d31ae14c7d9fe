/** Turns a seed into a traffic schedule. Every entry of `DRAWS` is equally likely. */
import { Dice } from "../dice.js";
import type { Host } from "../schedule.js";
import { CONTROL_HOSTS, HOSTS, PROXY_HOST, SERVER_PORTS } from "./schedule.js";
import type { TrafficAction, TrafficFault, TrafficSchedule, TrafficSetup } from "./schedule.js";

/** Every fault that ends has ended by then. */
const HORIZON_MS = 30_000;
/** Without these hosts, a quorum and DNS remain for the final comparison. */
const DISPENSABLE: readonly Host[] = ["h3", "h4", "h5"];

type Drawn = TrafficAction &
  Pick<TrafficFault, "hosts" | "flapMs"> &
  Partial<Pick<TrafficFault, "durationMs">>;
type Draw = (dice: Dice, setup: TrafficSetup) => Drawn;

const DRAWS: readonly Draw[] = [
  // Servers
  (dice, { servers }) => ({ kind: "crash", program: "server", hosts: few(dice, servers) }),
  (dice, { servers }) => ({ kind: "stall", program: "server", hosts: few(dice, servers) }),
  (dice, { servers }) => ({
    kind: "fail",
    what: "checks and requests",
    hosts: few(dice, servers),
    ...flapping(dice, 0.25),
  }),
  (dice, { servers }) => ({
    kind: "fail",
    what: "requests",
    hosts: dice.chance(0.15) ? HOSTS : few(dice, servers),
  }),
  (dice, { servers }) => ({
    kind: "fail",
    what: "checks",
    hosts: dice.chance(0.5) ? HOSTS : few(dice, servers),
    ...flapping(dice, 0.75),
  }),
  (dice, { servers }) =>
    dice.chance(0.5)
      ? { kind: "overload", hosts: HOSTS, loadPercent: dice.between(80, 120) }
      : { kind: "overload", hosts: few(dice, servers), loadPercent: dice.between(110, 300) },
  () => ({ kind: "poison", hosts: [] }),
  // Links, hosts and disks
  (dice, { servers }) => ({
    kind: "cut",
    scope: "server",
    peers: [PROXY_HOST],
    hosts: few(dice, except(servers, [PROXY_HOST])),
  }),
  (dice, setup) => {
    const hosts = anyHost(dice, setup);
    const peers = some(dice, except(HOSTS, hosts), dice.pick([1, 4]));
    return { kind: "cut", scope: dice.pick(["in", "both"]), hosts, peers, ...flapping(dice, 0.25) };
  },
  (dice, setup) => ({ kind: "powerLoss", hosts: anyHost(dice, setup) }),
  (dice, { leader }) => ({ kind: "fullDisk", hosts: [dice.pick([leader, PROXY_HOST])] }),
  (dice) => ({ kind: dice.pick(["proxyRestart", "powerLoss"]), hosts: [PROXY_HOST], durationMs: 1_000 }),
  // Agents, one coordinator, and the quorum
  (dice) => ({
    kind: signal(dice),
    program: "agent",
    hosts: dice.pick([[PROXY_HOST], few(dice, CONTROL_HOSTS), CONTROL_HOSTS]),
  }),
  (dice, { leader }) => ({
    kind: signal(dice),
    program: "coordinator",
    hosts: [dice.pick([leader, dice.pick(CONTROL_HOSTS)])],
  }),
  (dice) => ({
    kind: signal(dice),
    program: "coordinator",
    hosts: some(dice, CONTROL_HOSTS, dice.pick([2, 2, 3])),
  }),
  // The operator
  (dice, { servers }) => {
    const rounds = dice.between(1, 3);
    return {
      kind: "deploy",
      hosts: servers,
      rounds,
      durationMs: rounds * servers.length * dice.between(2_500, 4_500),
    };
  },
  (dice) => ({
    kind: "nodes",
    hosts: some(dice, HOSTS, dice.between(3, 5)),
    port: dice.pick(SERVER_PORTS),
    durationMs: "lasting",
  }),
  () => ({ kind: "wrongCheck", hosts: [] }),
  () => ({ kind: "settings", hosts: [], durationMs: "lasting" }),
  () => ({ kind: "restore", hosts: [], durationMs: "lasting" }),
];

export function trafficSchedule(seed: number): TrafficSchedule {
  const dice = new Dice(seed);
  const setup = {
    servers: some(dice, HOSTS, dice.pick([3, 3, 4, 5])),
    loadPercent: dice.pick([15, 30, 50]),
    leader: dice.pick(CONTROL_HOSTS),
    triggerMs: dice.pick([0, 2_000]),
  };
  let atMs = 0;
  const faults = Array.from({ length: dice.between(3, 6) }, (): TrafficFault => {
    atMs += dice.between(100, 4_000);
    const drawn = dice.pick(DRAWS)(dice, setup);
    const durationMs =
      drawn.durationMs ?? (mayLast(drawn) && dice.chance(0.3) ? "lasting" : dice.between(500, 25_000));
    return {
      ...drawn,
      atMs,
      durationMs: durationMs === "lasting" ? durationMs : Math.min(durationMs, HORIZON_MS - atMs),
    };
  });
  return { seed, setup, faults };
}

/** A fault may last if it leaves no doubt about which servers work at the end. */
function mayLast(drawn: Drawn): boolean {
  if (drawn.flapMs !== undefined) return false;
  if (drawn.kind === "fail") return drawn.what !== "checks";
  const isDispensable = except(drawn.hosts, DISPENSABLE).length === 0;
  if ("program" in drawn) return drawn.program === "server" || isDispensable;
  return (drawn.kind === "powerLoss" || drawn.kind === "fullDisk") && isDispensable;
}

function signal(dice: Dice): "crash" | "stop" | "stall" {
  return dice.pick(["crash", "stop", "stall"]);
}

function flapping(dice: Dice, probability: number): Pick<TrafficFault, "flapMs"> {
  return dice.chance(probability) ? { flapMs: dice.between(1_000, 5_000) } : {};
}

function anyHost(dice: Dice, { leader, servers }: TrafficSetup): readonly Host[] {
  return [dice.pick([leader, ...servers])];
}

function few(dice: Dice, hosts: readonly Host[]): readonly Host[] {
  return some(dice, hosts, dice.pick([1, 1, 2]));
}

function some(dice: Dice, hosts: readonly Host[], count: number): readonly Host[] {
  return hosts.length <= count ? hosts : some(dice, except(hosts, [dice.pick(hosts)]), count);
}

function except(hosts: readonly Host[], others: readonly Host[]): readonly Host[] {
  return hosts.filter((host) => !others.includes(host));
}
