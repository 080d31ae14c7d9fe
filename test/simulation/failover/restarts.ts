/** Clean and unclean restarts of servers, agents and coordinators. */
import type { SimulatedCoordinator } from "./coordinator.js";
import { after, pick, disturbUntil } from "./fault-timing.js";
import type { SimulatedRedis } from "./redis.js";
import type { FailoverWorld } from "./world.js";

const KINDS = ["shutdown", "crash", "powerLoss"] as const;

/** Omitted options are chosen at random. */
type Restart = {
  readonly how?: (typeof KINDS)[number];
  readonly isWiped?: boolean;
  readonly downMaxMs?: number;
};

/** Stops a server and starts it again later. Returns a description for the trace. */
export function restart(world: FailoverWorld, redis: SimulatedRedis, options: Restart = {}): string {
  const { random, network } = world;
  const { how = pick(random, KINDS), downMaxMs = world.faultMaxMs } = options;
  // Without persistence a server often runs in a container, whose files do not survive.
  const { isWiped = random() < (redis.disk.persistence === "none" ? 0.6 : 0.1) } = options;
  const agent = world.agentOf(redis);
  const { process } = redis;
  const withAgent = how === "powerLoss" || random() < 0.15;
  if (how === "powerLoss") network.power(redis.host, false);
  if (withAgent) agent.kill();
  if (how === "shutdown") redis.shutDown();
  else redis.crash();

  // Another fault may have cut the power, and then starts both processes when it ends.
  const startServer = (): void => {
    if (redis.process.isDead && world.canStart(redis)) redis.start({ isWiped });
  };
  const startAgent = (): void => {
    if (agent.process.isDead && world.canStart(redis)) agent.start();
  };
  const boot = (): void => {
    if (how === "powerLoss") network.power(redis.host, true);
    if (!withAgent) return startServer();
    const [first, second] = random() < 0.6 ? [startAgent, startServer] : [startServer, startAgent];
    first();
    disturbUntil(world, redis, [0, 1_500], second);
  };
  const awaitExit = (): void => {
    if (process.isDead) disturbUntil(world, redis, [how === "powerLoss" ? 500 : 20, downMaxMs], boot);
    else disturbUntil(world, redis, [50, 50], awaitExit);
  };
  awaitExit();
  return `${redis.addr} (${how}${withAgent ? ", with its agent" : ""}${isWiped ? ", disk wiped" : ""})`;
}

/** Two or all servers restart, together or one after the other, sometimes with all coordinators. */
export function restartSeveral(world: FailoverWorld): string {
  const { random } = world;
  const spared = random() < 0.4 ? pick(random, world.servers) : null;
  const servers = world.servers.filter((redis) => redis !== spared);
  const options = random() < 0.7 ? { how: pick(random, KINDS) } : {};
  const spreadMs = pick(random, [0, 300, 8_000]);
  for (const redis of servers)
    after(world, [0, spreadMs], () => world.note("fault", "restart", restart(world, redis, options)));
  const withCoordinators = random() < 0.3;
  if (withCoordinators)
    for (const coordinator of world.coordinators)
      after(world, [0, spreadMs], () => restartCoordinator(world, coordinator));
  return `${servers.length} servers${withCoordinators ? " and all coordinators" : ""}`;
}

export function restartCoordinator(world: FailoverWorld, coordinator: SimulatedCoordinator): void {
  coordinator.member.process.kill();
  after(world, [100, world.faultMaxMs], () => coordinator.restart());
}
