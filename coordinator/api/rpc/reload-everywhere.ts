import type { Message } from "@bufbuild/protobuf";
import { systemClock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type {
  ReloadBalancerRequest,
  ReloadBalancerResponse,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { MemberClients } from "../../members/member-clients.js";
import { forwardTo } from "./forward-to-leader.js";
import type { UnaryControlHandler } from "./forward-to-leader.js";

export type ReloadFanOutOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly clients: Pick<MemberClients, "to">;
};

/** Short, because an operator is waiting and a silent coordinator may be dead. */
const FAN_OUT_TIMEOUT_MS = 1_000;

/** Each coordinator has its own local proxies and Envoy streams, so the leader fans a reload out to all of them. */
export function reloadEverywhere(
  local: BoundService,
  { id, log, clients }: ReloadFanOutOptions,
): BoundService {
  const reloadLocal = local.handlers["reloadBalancer"] as UnaryControlHandler;
  const reloadBalancer: UnaryControlHandler = async (request: Message, context: CallContext) => {
    const { waitMs } = request as ReloadBalancerRequest;
    const startedMs = systemClock.monotonicMs();
    const response = (await reloadLocal(request, context)) as Partial<ReloadBalancerResponse>;
    if (!log.leadership().isLeader) return response;
    const others = log.status().members.filter((member) => member.id !== id);
    let proxies = response.proxies ?? [];
    const isComplete = (): boolean => proxies.every(({ result }) => result !== "unconfirmed");
    const leftMs = isComplete() ? 0 : Math.max(0, Math.ceil(startedMs + waitMs - systemClock.monotonicMs()));
    const forwarded = { ...request, waitMs: leftMs };
    // The proxies of a coordinator that fails to respond stay unconfirmed.
    await withDeadline(systemClock, leftMs + FAN_OUT_TIMEOUT_MS, (expired) => {
      const signal = AbortSignal.any([context.signal, expired]);
      return Promise.allSettled(
        others.map(async (member) => {
          const peer = (await forwardTo(
            clients.to(member.id),
            ControlService.method.reloadBalancer,
            forwarded,
            { ...context, signal },
            id,
          )) as ReloadBalancerResponse;
          proxies = proxies.map((known) =>
            known.result === "unconfirmed"
              ? (peer.proxies.find(({ target }) => target === known.target) ?? known)
              : known,
          );
        }),
      );
    });
    return { proxies };
  };
  return { ...local, handlers: { ...local.handlers, reloadBalancer } };
}
