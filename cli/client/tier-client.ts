import type { CallOptions, ServiceClient } from "../../common/grpc/service.js";
import { ClusterduckError } from "../../common/errors.js";
import { CHANGES_WITHOUT_REQUEST_ID } from "../../common/grpc/control-methods.js";
import { majorityOf } from "../../common/model/majority.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type {
  GetStatusResponse,
  ListCoordinatorsResponse,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import { hedgedQuery } from "./query.js";
import type { ConnectionSettings } from "./connection-settings.js";
import { isTransientError, isNoLeaderError } from "./reconnect.js";
import { retryMutation } from "./retry-mutation.js";
import type { LeaderStatus } from "./retry-mutation.js";
import { ServerList } from "./server-list.js";
import type { Fields, ServerCursor } from "./server-list.js";

export type ControlClient = ServiceClient<typeof ControlService>;

export type TierClient = {
  readonly control: ControlClient;
  /** The latest error from each server, by address. */
  readonly failures: ReadonlyMap<string, unknown>;
  readonly close: () => void;
};

type Method = (typeof ControlService.methods)[number];

/** The first feature level at which the coordinators deduplicate requests by id. */
const REQUEST_ID_FEATURE_LEVEL = 1;
/** Short, because a coordinator answers GetStatus locally, and operators need it most when some servers hang. */
const STATUS_HEDGE_DELAY_MS = 300;
const PROBE_MS = 3_000;

export type StaleReadListener = (status: GetStatusResponse, reason: string) => void;

export type TierClientOptions = {
  /** Allows reads that bypass the leader and may return stale data. */
  readonly isStale: boolean;
  /**
   * Enables the fallback to a stale read when no server has a leader, and is called before that read with the status of
   * the server that serves it. Without this callback, the query fails instead.
   */
  readonly onStaleRead?: StaleReadListener;
};

/** A control client for all coordinators, which switches to the next server when one becomes unavailable. */
export function createTierClient(
  connection: ConnectionSettings,
  { isStale, onStaleRead }: TierClientOptions,
): TierClient {
  const servers = new ServerList(connection);
  const methods = ControlService.methods.map((method) => {
    const withStaleFlag = (request: Fields): Fields =>
      isStale && "isStale" in method.input.field ? { ...request, isStale } : request;
    const call = isMutation(method) ? mutate : method.methodKind === "unary" ? query : stream;
    const canFallBack = "isStale" in method.input.field && !isStale;
    const target = { servers, method, onStaleRead: canFallBack ? (onStaleRead ?? null) : null };
    const send = (request: Fields, options?: CallOptions) => call(target, withStaleFlag(request), options);
    return [method.localName, send] as const;
  });
  return {
    control: Object.fromEntries(methods) as unknown as ControlClient,
    failures: servers.failures,
    close: () => servers.close(),
  };
}

type CallTarget = {
  readonly servers: ServerList;
  readonly method: Method;
  /** Called before a fallback to a stale read. Null if the call must not fall back. */
  readonly onStaleRead: StaleReadListener | null;
};

async function mutate(
  { servers, method }: CallTarget,
  request: Fields,
  options?: CallOptions,
): Promise<unknown> {
  // Find a responsive server first: a hung one would accept the request and use up the whole timeout.
  await preferResponsiveServer(servers, options);
  const cursor = servers.createCursor();
  return retryMutation({
    attempt: (idField, call) => cursor.send(method.localName, { ...request, ...idField }, call),
    hasRequestId: "requestId" in method.input.field,
    servers: servers.count,
    next: cursor.next,
    deduplicates: async (call) =>
      (await fetchCoordinators(cursor, call)).featureLevel >= REQUEST_ID_FEATURE_LEVEL,
    leaderStatus: async (call) => leaderStatusOf(await fetchCoordinators(cursor, call)),
    options,
  });
}

function leaderStatusOf({ leaderId, coordinators: members }: ListCoordinatorsResponse): LeaderStatus {
  if (leaderId !== "") return "hasLeader";
  const voters = members.filter(({ role }) => role !== "learner");
  const reachable = voters.filter(({ state }) => state === "answers");
  return reachable.length >= majorityOf(voters.length) ? "electing" : "no-majority";
}

/** The current server's local view of the coordinators. */
async function fetchCoordinators(cursor: ServerCursor, call: CallOptions): Promise<ListCoordinatorsResponse> {
  const response = await cursor.peek("listCoordinators", { isStale: true }, call);
  return response as ListCoordinatorsResponse;
}

async function query(
  { servers, method, onStaleRead }: CallTarget,
  request: Fields,
  options?: CallOptions,
): Promise<unknown> {
  if (method.localName === "getStatus") return fetchStatus(servers, options);
  const first = servers.preferred;
  /** Index of a server that responded but has no leader. */
  let leaderless: number | null = null;
  const send = async (attempt: number, call: CallOptions): Promise<unknown> => {
    try {
      return await servers.createCursor(first + attempt).send(method.localName, request, call);
    } catch (thrown) {
      if (isNoLeaderError(thrown)) leaderless = first + attempt;
      throw thrown;
    }
  };
  try {
    return await hedgedQuery({ servers: servers.count, send, options });
  } catch (thrown) {
    if (leaderless === null) throw thrown;
    const cursor = servers.createCursor(leaderless);
    if (!(await announceStaleRead(cursor, thrown, onStaleRead, options))) throw thrown;
    return cursor.send(method.localName, { ...request, isStale: true }, options);
  }
}

/** Whether a stale read may follow this error. Reports the status first, so the data is at least that recent. */
async function announceStaleRead(
  cursor: ServerCursor,
  thrown: unknown,
  onStaleRead: StaleReadListener | null,
  options?: CallOptions,
): Promise<boolean> {
  if (onStaleRead === null || !isNoLeaderError(thrown)) return false;
  try {
    onStaleRead((await cursor.peek("getStatus", {}, options)) as GetStatusResponse, thrown.message);
    return true;
  } catch {
    return false;
  }
}

/** Selects the server to try first: one that responds, and that knows a leader if possible. Never rejects. */
async function preferResponsiveServer(
  servers: ServerList,
  { signal, timeoutMs = PROBE_MS }: CallOptions = {},
): Promise<void> {
  if (servers.count < 2) return;
  const call = { ...(signal === undefined ? {} : { signal }), timeoutMs: Math.min(PROBE_MS, timeoutMs) };
  await fetchStatus(servers, call).catch(() => undefined);
}

/** Queries the status. Prefers that of a server that knows a leader, because the others' may be stale. */
async function fetchStatus(servers: ServerList, options?: CallOptions): Promise<GetStatusResponse> {
  const first = servers.preferred;
  let leaderless: { readonly status: GetStatusResponse; readonly index: number } | null = null;
  const send = async (attempt: number, call: CallOptions): Promise<unknown> => {
    const index = first + attempt;
    const status = (await servers.createCursor(index).send("getStatus", {}, call)) as GetStatusResponse;
    if (status.leaderId !== "") return status;
    leaderless ??= { status, index };
    throw new ClusterduckError("NOT_LEADER", `Coordinator ${status.coordinatorId} has no leader`);
  };
  try {
    const hedgeDelayMs = STATUS_HEDGE_DELAY_MS;
    return (await hedgedQuery({ servers: servers.count, send, options, hedgeDelayMs })) as GetStatusResponse;
  } catch (thrown) {
    const fallback = leaderless as { readonly status: GetStatusResponse; readonly index: number } | null;
    if (fallback === null) throw thrown;
    servers.preferred = fallback.index;
    return fallback.status;
  }
}

async function* stream(
  { servers, method, onStaleRead }: CallTarget,
  request: Fields,
  options?: CallOptions,
): AsyncIterable<unknown> {
  // A stream can be idle for a long time, so it would not reveal a hung server.
  await preferResponsiveServer(servers, options);
  const cursor = servers.createCursor();
  let currentRequest = request;
  for (let attemptCount = 1; ; attemptCount++) {
    let hasReceived = false;
    try {
      for await (const response of cursor.stream(method.localName, currentRequest, options)) {
        hasReceived = true;
        yield response;
      }
      return;
    } catch (thrown) {
      const canFallBack = !hasReceived && currentRequest === request;
      if (canFallBack && (await announceStaleRead(cursor, thrown, onStaleRead, options))) {
        currentRequest = { ...request, isStale: true };
        continue;
      }
      if (hasReceived && isTransientError(thrown)) servers.preferred++;
      // Restarting here would duplicate messages. Only the caller knows where to resume.
      if (hasReceived || !isTransientError(thrown) || attemptCount >= servers.count) throw thrown;
      cursor.next();
    }
  }
}

function isMutation(method: Method): boolean {
  return (
    "requestId" in method.input.field || CHANGES_WITHOUT_REQUEST_ID.some((name) => name === method.localName)
  );
}
