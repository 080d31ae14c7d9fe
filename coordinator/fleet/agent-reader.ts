/** The inbound half of an agent's stream: decodes its messages and passes them to the modules and the fleet's listeners. */
import { TokenBucket } from "../../common/async/rate-limit.js";
import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { nodeKey } from "../../common/model/node.js";
import { decodeApplyOutcome } from "../../common/wire/bundle.js";
import { invalidMessage } from "../../common/wire/values.js";
import type { ConnectRequest } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { decodeRunEnd } from "../../common/triggers/order.js";
import { PER_AGENT_RATE } from "./agent-admission.js";
import type { AgentConnection } from "./agent-connection.js";
import { decodeDeclaration } from "./agent-hello.js";
import type { AgentDeclaration } from "./agent-hello.js";
import type { LinkModules } from "./agent-link.js";
import type { Declarer } from "./declaration-rules.js";
import type { FleetAgent } from "./agent.js";
import type { AssignmentPlan } from "./assignment.js";
import type { FleetListener, FleetTuning } from "./fleet.js";

type ReaderOptions = {
  readonly plan: Pick<AssignmentPlan, "isAssigned">;
  readonly modules: LinkModules;
  readonly listeners: ReadonlySet<FleetListener>;
  readonly tuning: Pick<FleetTuning, "acknowledgeEvery">;
  readonly onDeclared: (agent: Declarer, declaration: AgentDeclaration) => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Reads until the connection ends. Never rejects: an error ends the connection. */
export async function readAgentMessages(
  agent: FleetAgent,
  connection: AgentConnection,
  requests: AsyncIterator<ConnectRequest>,
  options: ReaderOptions,
): Promise<void> {
  const { clock } = options;
  const declarations = new TokenBucket(PER_AGENT_RATE);
  try {
    for (;;) {
      const next = await requests.next();
      if (next.done !== true && next.value.message.case === "declaration") {
        const waitMs = declarations.reserve(clock.monotonicMs(), Infinity) ?? 0;
        if (waitMs > 0) await clock.sleep(waitMs, connection.ended);
      }
      const starting = next.done === true ? null : options.modules.startForMessage(next.value.message);
      if (starting !== null) await starting;
      if (connection.ended.aborted) return;
      if (next.done === true) throw new ClusterduckError("STOPPING", "the agent stopped");
      handleMessage(agent, connection, next.value, options);
    }
  } catch (thrown) {
    // The iterator also throws when this coordinator has ended the stream.
    if (connection.ended.aborted) return;
    if (thrown instanceof ClusterduckError) return connection.end(thrown);
    options.logger.error("agent.message_failed", { agent: agent.hello.id, error: thrown });
    connection.end(new ClusterduckError("COMMAND_FAILED", `Cannot process a message: ${messageOf(thrown)}`));
  }
}

function handleMessage(
  agent: FleetAgent,
  connection: AgentConnection,
  { message }: ConnectRequest,
  options: ReaderOptions,
): void {
  const { plan, listeners, tuning, clock, logger } = options;
  const { id } = agent.hello;
  agent.lastMessageAtMs = clock.monotonicMs();
  // A newer agent may send message types that this version does not know.
  if (message.case === undefined) return;
  for (const receivers of connection.receivers)
    receivers[message.case]?.(message.value as never, agent.lastMessageAtMs);
  switch (message.case) {
    case "observations": {
      const batch = agent.receiveBatch(message.value, agent.lastMessageAtMs, tuning.acknowledgeEvery);
      if (batch === null) return;
      if (batch.missing > 0) logger.warn("agent.batches_dropped", { agent: id, batches: batch.missing });
      // An agent can report on any node. Only the nodes that it was assigned or asked to probe count.
      const requested = batch.reports.filter(
        ({ node, takenAtMs }) => plan.isAssigned(id, node) || agent.isProbing(nodeKey(node), takenAtMs),
      );
      for (const listener of listeners) listener.onReports?.(id, requested);
      return;
    }
    case "heartbeat":
      agent.receiveHeartbeat(message.value);
      for (const listener of listeners) listener.onHeartbeat?.(id, agent.selfDoubt);
      return;
    case "applied": {
      const outcome = decodeApplyOutcome(message.value);
      for (const listener of listeners) listener.onApplied?.(id, outcome);
      return;
    }
    case "runEnded": {
      const end = decodeRunEnd(message.value);
      for (const listener of listeners) listener.onRunEnded?.(id, end);
      return;
    }
    case "declaration":
      options.onDeclared(agent.toPlannedAgent(), decodeDeclaration(message.value));
      return;
    case "hello":
      throw invalidMessage("a second hello on one stream");
    default:
    // The other types belong to modules.
  }
}
