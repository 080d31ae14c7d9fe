import type { Message } from "@bufbuild/protobuf";
import { systemClock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { MemberClients } from "../../members/member-clients.js";
import { forwardTo } from "./forward-to-leader.js";
import type { UnaryControlHandler } from "./forward-to-leader.js";

export type ReloadOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly clients: Pick<MemberClients, "to">;
};

/** Somebody waits for the answer, and a member that does not give one may be dead. Milliseconds. */
const PATIENCE_MS = 1_000;

/** Every coordinator has proxies of its own, beside it or on Envoy's streams: the leader has the others reload theirs too. */
export function reloadEverywhere(own: BoundService, { id, log, clients }: ReloadOptions): BoundService {
  const reloadOwn = own.handlers["reloadBalancer"] as UnaryControlHandler;
  const reloadBalancer: UnaryControlHandler = async (request: Message, context: CallContext) => {
    const answer = await reloadOwn(request, context);
    if (!log.leadership().isLeader) return answer;
    const others = log.status().members.filter((member) => member.id !== id);
    // Whoever cannot be told has its Envoys asked again by itself, every half a minute.
    await withDeadline(systemClock, PATIENCE_MS, (expired) => {
      const signal = AbortSignal.any([context.signal, expired]);
      return Promise.allSettled(
        others.map(async (member) =>
          forwardTo(
            clients.to(member.id),
            ControlService.method.reloadBalancer,
            request,
            { ...context, signal },
            id,
          ),
        ),
      );
    });
    return answer;
  };
  return { ...own, handlers: { ...own.handlers, reloadBalancer } };
}
