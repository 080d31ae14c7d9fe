import type { StreamSession } from "../../agent/stream/stream-session.js";
import { systemClock } from "../../common/async/clock.js";
import { AgentRedisStream } from "../../modules/redis/agent/stream.js";

/** Attaches the agent's real Redis messages to a session, with fake fencers that always make this lease request. */
export function attachLeaseStream(session: StreamSession, request: object | null): AgentRedisStream {
  const stream = new AgentRedisStream(session, {
    core: { clock: systemClock, state: () => ({ nodes: [] }) },
    fencers: { leaseRequest: () => request, resume: () => undefined },
    fenceLog: { unreported: [], observe: () => undefined },
    sentinel: null,
  } as never);
  session.attach(stream);
  return stream;
}
