import { create } from "@bufbuild/protobuf";
import type { Closers } from "../../../../common/async/closers.js";
import { openFilesMax } from "../../../../common/net/connection-limit.js";
import { localAddresses } from "../../../../common/net/host-identity.js";
import { isLoopbackHost } from "../../../../common/net/loopback.js";
import { mayAccessCluster } from "../../../../coordinator/fleet/fleet.js";
import { AgentTopic } from "../../../../common/async/topic.js";
import { advertisedAddress } from "../../../../common/net/advertised-address.js";
import type { ObservedProblem } from "../../../../coordinator/members/health/tier-health.js";
import type { ControlAccess, CoordinatorCore, CoordinatorHooks } from "../../../../coordinator/module.js";
import { PrimariesSchema } from "../../../../proto/gen/clusterduck/v1/agent_pb.js";
import { PortCapacity, fullPortWarning } from "../port/capacity.js";
import { sentinelOperations } from "./operations.js";
import { RedisClusters, primariesSource } from "./redis-clusters.js";
import { sentinelTierOf } from "./sentinel-peers.js";

type SentinelHooks = Required<
  Pick<CoordinatorHooks, "onVoted" | "serve" | "connect" | "problems" | "observedProblems">
>;

/** Serves Sentinel clients on this coordinator, and sends the primaries to the agents that serve them. */
export function sentinelCoordinatorHooks(core: CoordinatorCore, closers: Closers): SentinelHooks {
  const { log, identity, clock } = core;
  const clusters = closers.own(new RedisClusters(core));
  const source = primariesSource({ ...core, clusters });
  const topic = closers.own(new AgentTopic(clock, source.onChange));
  const capacity = new PortCapacity(openFilesMax(), clock, core.logger);
  const reachedLimits = new WeakMap<object, number>();
  return {
    problems: ({ fleet }) =>
      fleet
        .sessions()
        .flatMap(({ id, isConnected, process }) =>
          isConnected ? fullPortProblems(`agent ${id}`, reachedLimits.get(process)) : [],
        ),
    observedProblems: () => fullPortProblems(`coordinator ${core.config.id}`, capacity.reachedLimit),
    onVoted: (nodes) => clusters.refresh(nodes),
    serve: async (access, listeners) => {
      identity.sentinelAddress = await serveSentinel(core, { clusters, capacity }, access, listeners);
    },
    connect: (link) => {
      link.facts.servesSentinel = link.hello.answersSentinel;
      if (!link.hello.answersSentinel) return {};
      const send = link.lanes.addFlag("primaries", () => {
        // Without a leader, the primaries may be stale.
        if (log.leadership().leaderId === null) return null;
        const value = create(PrimariesSchema, source.current());
        value.clusters = value.clusters.filter(({ name }) => mayAccessCluster(link.access, name));
        return { message: { case: "primaries", value } };
      });
      topic.subscribe(link, send);
      send();
      return {
        heartbeat: ({ sentinelLimitReached }) => void reachedLimits.set(link.process, sentinelLimitReached),
      };
    },
  };
}

function fullPortProblems(subject: string, reachedLimit = 0): readonly ObservedProblem[] {
  return reachedLimit === 0 ? [] : [{ severity: "warning", subject, ...fullPortWarning(reachedLimit) }];
}

/** Starts the Sentinel server. Returns its advertised address, or "" if it is off. */
async function serveSentinel(
  core: CoordinatorCore,
  { clusters, capacity }: { readonly clusters: RedisClusters; readonly capacity: PortCapacity },
  { control, audit }: ControlAccess,
  closers: Closers,
): Promise<string> {
  const { sentinel: config, advertise } = core.config;
  if (config === null) return "";
  const { replica, log, watch, identity, decisions, clock } = core;
  const { startSentinel } = await import("../server.js");
  const server = await startSentinel({
    config,
    clusters: clusters.known,
    capacity,
    clock,
    tier: () => sentinelTierOf({ self: identity.self(), state: replica.state, log, watch }),
    operations: sentinelOperations({
      state: replica.state,
      control,
      audit,
      checkNow: (nodes) => decisions.checkNow(nodes),
    }),
  });
  closers.own(server);
  const { port } = server;
  return advertisedAddress({
    listen: config.listen,
    port,
    hostAddresses: localAddresses(),
    // Use the advertised host name, because the certificate may be valid only for that.
    advertise: isLoopbackHost(config.listen.host)
      ? null
      : (advertise?.replace(/(?<=:)\d+$/, String(port)) ?? null),
  });
}
