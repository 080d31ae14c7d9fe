import { counted } from "../../../common/text/plural.js";

/** The writes that an agent's Consul API has refused since the agent started. */
export type RefusedWrites = {
  readonly count: number;
  /** The method, the start of the path and the client's address. For display. */
  readonly lastRequest: string;
  /** On the monotonic clock of the process that holds this value. */
  readonly lastAtMs: number;
};

export const REFUSED_WRITE_HINT =
  "Turn off registration in the client (Spring: spring.cloud.consul.discovery.register=false), and declare the node in agent.nodes or with container labels";

/** An application may try to register only once, so the warning outlasts the request by this long. */
const WARNING_MS = 3_600_000;

/** The warning for the operator. Null if no write was refused recently. */
export function refusedWritesWarning(
  writes: RefusedWrites | null,
  nowMs: number,
): { readonly message: string; readonly hint: string } | null {
  if (writes === null || nowMs - writes.lastAtMs >= WARNING_MS) return null;
  return {
    message: `The Consul API is read-only and has refused ${counted(writes.count, "write")}, most recently ${writes.lastRequest}`,
    hint: `${REFUSED_WRITE_HINT}. The warning ends an hour after the last refused write, or when the agent restarts`,
  };
}
