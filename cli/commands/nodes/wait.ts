import { setTimeout as delay } from "node:timers/promises";
import { Option } from "commander";

import { ClusterduckError } from "../../../common/errors.js";
import { formatDuration } from "../../../common/text/duration.js";
import { EXIT } from "../../../common/exit-code.js";
import type { Balancer, Node } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { rotationLabel, stateName } from "../../output/listings.js";
import { resolveScope } from "../../input/node-argument.js";
import type { CliSession } from "../../client/session.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

const NODE_CONDITIONS = ["healthy", "down", "in", "out"] as const;
type NodeCondition = (typeof NODE_CONDITIONS)[number];

/** Polling is needed because a proxy's state is not a log entry that could be watched. */
const POLL_INTERVAL_MS = 200;
/** Minimum timeout of each request, even if the wait is about to end. */
const REQUEST_MIN_MS = 5_000;
const SHOWN_MAX = 5;
/** Such nodes are meant to get no traffic, so a cluster is ready without them once another node is in rotation. */
const IDLE_RULES = new Set(["standby", "weight", "attribute"]);

export function defineWait(wait: DuckctlCommand, context: CommandContext): void {
  wait.details("Waits for --timeout (default: 10s), then exits with code 5.");
  wait
    .command("nodes")
    .alias("node")
    .argument("<cluster-or-node>")
    .argument("[addr]")
    .description("wait until a node, or every node of a cluster, meets a condition")
    .addOption(
      new Option(
        "--for <condition>",
        "a node state, or in or out of rotation; with automatic failover, healthy also requires a primary or replica role",
      )
        .choices(NODE_CONDITIONS)
        .default("in" satisfies NodeCondition),
    )
    .sessionAction(
      async (session, first: string, second: string | undefined, options: { for: NodeCondition }) => {
        await pollUntilMet(session, context, async (call) => {
          const scope = await resolveScope(session, first, second);
          const { nodes } = await session.control.listNodes(scope, call);
          if (nodes.length === 0) return [`${scope.cluster} has no nodes`];
          const skipsIdle =
            scope.addr === "" && options.for === "in" && nodes.some(({ rotation }) => rotation === "in");
          const unmet = nodes
            .filter(
              (node) => stateName(node.state) !== options.for && checkedRotationOf(node) !== options.for,
            )
            .filter(({ rotationRule }) => !skipsIdle || !IDLE_RULES.has(rotationRule))
            .map(
              (node) =>
                `${node.cluster}/${node.addr} is ${stateName(node.state)} and ${rotationLabel(node.rotation)}${IDLE_RULES.has(node.rotationRule) ? ` (${node.rotationRule})` : ""}`,
            );
          return unmet.length === 0 && options.for === "healthy" ? unattachedOf(session, call, nodes) : unmet;
        });
      },
    );
  wait
    .command("balancers")
    .alias("balancer")
    .argument("[balancer]")
    .description("wait until every proxy is in sync")
    .details(
      "If a change cannot be rendered, the proxies stay in sync with their last configuration, and status reports the error.",
    )
    .option("--verbose", "print the load balancers once they are in sync")
    .sessionAction(async (session, name: string | undefined, options: { verbose?: true }) => {
      let names: readonly string[] = [];
      const isMet = await pollUntilMet(session, context, async (call) => {
        // Without a configuration the list is empty, which would count as in sync.
        if (name === undefined && names.length === 0 && !(await hasConfiguration(session, call)))
          return ["the coordinators have no configuration yet"];
        const { balancers } = await session.control.listBalancers({ name: name ?? "" }, call);
        names = balancers.map((each) => each.name);
        return balancers.flatMap(unmetConditionsOf);
      });
      if (!isMet || options.verbose !== true) return;
      if (names.length === 0) session.io.err("No load balancers are configured\n");
      for (const each of names) session.io.err(`load balancer ${each} is in sync\n`);
    });
}

function unmetConditionsOf({ name, proxies, warnings, wantedGeneration }: Balancer): readonly string[] {
  const [warning = ""] = warnings;
  if (proxies.length === 0) return [`${name} has no proxy${warning && ` (${warning})`}`];
  return proxies
    .filter(({ state }) => state !== "converged")
    .map(({ target, state, error }) => {
      // If nothing is rendered, the first warning says why.
      const reason = error || (wantedGeneration === "" ? warning : "");
      return `${name} at ${target} is ${state}${reason && `: ${reason}`}`;
    });
}

async function hasConfiguration({ control }: CliSession, call: CliSession["call"]): Promise<boolean> {
  return (await control.getStatus({}, call)).configRevision > 0n;
}

/** A new or restarted Redis server can pass its checks before it is a replica and has the cluster's data. */
async function unattachedOf(
  { control }: CliSession,
  call: CliSession["call"],
  nodes: readonly Node[],
): Promise<readonly string[]> {
  const { clusters } = await control.listClusters({}, call);
  const cluster = clusters.find(({ name }) => name === nodes[0]?.cluster);
  if (cluster?.failover !== "auto") return [];
  return nodes
    .filter(({ role, addr }) => role !== "replica" && addr !== cluster.primary)
    .map(
      ({ addr }) =>
        `${cluster.name}/${addr} is neither the cluster's primary nor a replica (see duckctl status)`,
    );
}

/** An unchecked node is not ready, even if the proxies use it. */
function checkedRotationOf({ rotation, rotationRule }: Node): string {
  return rotationRule === "unchecked" ? "out" : rotation;
}

/** Treats NOT_FOUND as an unmet condition while the coordinators have no configuration yet. Rethrows otherwise. */
async function tolerateStartup(session: CliSession, thrown: unknown): Promise<readonly string[]> {
  if (!(thrown instanceof ClusterduckError) || thrown.code !== "NOT_FOUND") throw thrown;
  if (await hasConfiguration(session, session.call)) throw thrown;
  return [thrown.message];
}

/** Polls until no condition is unmet. On timeout, prints the unmet conditions and returns false. */
async function pollUntilMet(
  session: CliSession,
  { exit }: CommandContext,
  check: (call: CliSession["call"]) => Promise<readonly string[]>,
): Promise<boolean> {
  const { call, io } = session;
  const deadlineMs = performance.now() + call.timeoutMs;
  for (;;) {
    const leftMs = deadlineMs - performance.now();
    const unmet = await check({ ...call, timeoutMs: Math.max(REQUEST_MIN_MS, leftMs) }).catch((thrown) =>
      tolerateStartup(session, thrown),
    );
    if (unmet.length === 0) return true;
    if (performance.now() + POLL_INTERVAL_MS >= deadlineMs) {
      const more = unmet.length > SHOWN_MAX ? `; and ${unmet.length - SHOWN_MAX} more` : "";
      io.err(
        `error: Timed out after ${formatDuration(call.timeoutMs)}: ${unmet.slice(0, SHOWN_MAX).join("; ")}${more}\n`,
      );
      exit(EXIT.degraded);
      return false;
    }
    await delay(POLL_INTERVAL_MS, undefined, { signal: call.signal });
  }
}
