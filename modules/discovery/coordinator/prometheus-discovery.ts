import { setImmediate as nextTurn } from "node:timers/promises";
import type { FastifyReply, FastifyRequest } from "fastify";

import { ClusterduckError } from "../../../common/errors.js";
import type { NodeRef } from "../../../common/model/node.js";
import { targetGroupsOf } from "./prometheus-targets.js";
import { assertKnownParameters, readSubscription } from "../../../coordinator/api/http/streams/events.js";
import type { EventRoutesOptions } from "../../../coordinator/api/http/streams/events.js";
import { freshnessHeaders } from "../../../coordinator/api/http/freshness-headers.js";

/** Nodes per turn of the event loop, so that a large list does not delay decisions. */
const BATCH = 500;

/** Serves `/sd/prometheus`: the nodes of all clusters that the caller may see, for `http_sd_configs`. */
export async function servePrometheusTargets(
  request: FastifyRequest<{ Querystring: Record<string, string> }>,
  reply: FastifyReply,
  { context, authorize }: Pick<EventRoutesOptions, "context" | "authorize">,
): Promise<FastifyReply> {
  assertKnownParameters(request.query, ["cluster"]);
  const caller = authorize(request, reply);
  const { state } = context.replica;
  // Prometheus keeps its targets after an error, but drops them all for an empty list.
  if (state.config.revision === 0)
    throw new ClusterduckError("UNREACHABLE", "This coordinator has not received the configuration yet", {
      hint: "Try again, or ask another coordinator",
    });
  const { cluster: named, clusters: allowed } = readSubscription(request.query, context, caller);
  const clusters = Object.values(state.config.value.clusters).filter(
    ({ name }) => (named === "" || name === named) && (allowed === null || allowed.includes(name)),
  );
  reply.headers(freshnessHeaders(context)).type("application/json");
  const options = {
    isGuest: caller.role === "guest",
    secretValues: context.secrets.variableValues,
    localAgentOf: (node: NodeRef) => context.fleet.localAgentOf(node),
  };
  const groups: string[] = [];
  for (const cluster of clusters)
    for (const group of targetGroupsOf(state, cluster, options))
      if (groups.push(JSON.stringify(group)) % BATCH === 0) await nextTurn();
  return reply.send(`[${groups.join(",")}]`);
}
