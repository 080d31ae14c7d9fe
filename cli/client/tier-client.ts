import type { CallOptions, ServiceClient } from "../../common/grpc/service.js";
import { ClusterduckError } from "../../common/errors.js";
import { CHANGES_WITHOUT_REQUEST_ID } from "../../common/grpc/control-methods.js";
import { majorityOf } from "../../common/model/majority.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type {
  GetStatusResponse,
  ListCoordinatorsResponse,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import { askQuestion } from "./query.js";
import type { Connection } from "./connection.js";
import { isPassing, saysNoLeader } from "./reconnect.js";
import { repeatChange } from "./retry-mutation.js";
import type { Outlook } from "./retry-mutation.js";
import { Servers } from "./server-rotation.js";
import type { Init, Turns } from "./server-rotation.js";

export type Control = ServiceClient<typeof ControlService>;

export type TierClient = {
  readonly control: Control;
  /** What the newest call that failed at each server met there, by address. */
  readonly failures: ReadonlyMap<string, unknown>;
  readonly close: () => void;
};

type Method = (typeof ControlService.methods)[number];

/** Feature level of a tier that recognises a request by its id. */
const REQUEST_IDS_SINCE = 1;
/** A status is known without asking anybody, and wanted most when some stand still. Milliseconds. */
const STATUS_TURN_MS = 300;
const FIND_MS = 3_000;

export type OldAnswer = (status: GetStatusResponse, reason: string) => void;

export type TierClientOptions = {
  /** Answers may be older than what the leader would say. */
  readonly isStale: boolean;
  /**
   * Called before an answer that is older though that was not asked for: no server knows a leader, as `reason` says,
   * and the one whose status this is tells what it has. Without it nobody would learn so, and the question fails.
   */
  readonly onOld?: OldAnswer;
};

/** The coordinators of a tier as one: whoever answers is asked, and the next one when it goes away. */
export function createTierClient(connection: Connection, { isStale, onOld }: TierClientOptions): TierClient {
  const servers = new Servers(connection);
  const callers = ControlService.methods.map((method) => {
    const complete = (request: Init): Init =>
      isStale && hasField(method, "isStale") ? { ...request, isStale } : request;
    const call = isChange(method) ? change : method.methodKind === "unary" ? question : stream;
    const mayBeOld = hasField(method, "isStale") && !isStale;
    return [
      method.localName,
      (request: Init, options?: CallOptions) =>
        call(
          { servers, method, onOld: mayBeOld && onOld !== undefined ? onOld : null },
          complete(request),
          options,
        ),
    ] as const;
  });
  return {
    control: Object.fromEntries(callers) as unknown as Control,
    failures: servers.failures,
    close: () => servers.close(),
  };
}

type Asked = {
  readonly servers: Servers;
  readonly method: Method;
  /** Null: it gives no other answers than those that were asked for. */
  readonly onOld: OldAnswer | null;
};

async function change({ servers, method }: Asked, request: Init, options?: CallOptions): Promise<unknown> {
  // One that stands still would take the change, and all the time there is.
  await findLeader(servers, options);
  const turns = servers.begin();
  return repeatChange({
    attempt: (named, call) => turns.ask(method.localName, { ...request, ...named }, call),
    hasRequestId: hasField(method, "requestId"),
    servers: servers.count,
    next: turns.next,
    knowsRequests: async (call) => (await coordinators(turns, call)).featureLevel >= REQUEST_IDS_SINCE,
    outlook: async (call) => outlookIn(await coordinators(turns, call)),
    options,
  });
}

function outlookIn({ leaderId, coordinators: members }: ListCoordinatorsResponse): Outlook {
  if (leaderId !== "") return "led";
  const voters = members.filter(({ role }) => role !== "learner");
  const answering = voters.filter(({ state }) => state === "answers");
  return answering.length >= majorityOf(voters.length) ? "electing" : "no-majority";
}

/** What the server whose turn it is knows itself. */
async function coordinators(turns: Turns, call: CallOptions): Promise<ListCoordinatorsResponse> {
  const answer = await turns.peek("listCoordinators", { isStale: true }, call);
  return answer as ListCoordinatorsResponse;
}

async function question(
  { servers, method, onOld }: Asked,
  request: Init,
  options?: CallOptions,
): Promise<unknown> {
  if (method.localName === "getStatus") return statusOf(servers, options);
  const first = servers.favourite;
  /** Place of a server that answers, and knows no leader. */
  let leaderless: number | null = null;
  const ask = async (turn: number, call: CallOptions): Promise<unknown> => {
    try {
      return await servers.begin(first + turn).ask(method.localName, request, call);
    } catch (thrown) {
      if (saysNoLeader(thrown)) leaderless = first + turn;
      throw thrown;
    }
  };
  try {
    return await askQuestion({ servers: servers.count, ask, options });
  } catch (thrown) {
    if (leaderless === null || onOld === null || !saysNoLeader(thrown)) throw thrown;
    const turns = servers.begin(leaderless);
    if (!(await tellOld(turns, (status) => onOld(status, thrown.message), options))) throw thrown;
    return turns.ask(method.localName, { ...request, isStale: true }, options);
  }
}

/** Before the answer, which is then no older than this says. Returns whether the server is still there to give it. */
async function tellOld(
  turns: Turns,
  onOld: (status: GetStatusResponse) => void,
  options?: CallOptions,
): Promise<boolean> {
  try {
    onOld((await turns.peek("getStatus", {}, options)) as GetStatusResponse);
    return true;
  } catch {
    return false;
  }
}

/** The next call goes to a server that answers, and knows a leader if one does. Never rejects: that call will tell. */
async function findLeader(
  servers: Servers,
  { signal, timeoutMs = FIND_MS }: CallOptions = {},
): Promise<void> {
  if (servers.count < 2) return;
  const call = { ...(signal === undefined ? {} : { signal }), timeoutMs: Math.min(FIND_MS, timeoutMs) };
  await statusOf(servers, call).catch(() => undefined);
}

/** Of a server that knows a leader, if there is one: what another one tells may be over. */
async function statusOf(servers: Servers, options?: CallOptions): Promise<GetStatusResponse> {
  const first = servers.favourite;
  let leaderless: { readonly status: GetStatusResponse; readonly place: number } | null = null;
  const ask = async (turn: number, call: CallOptions): Promise<unknown> => {
    const place = first + turn;
    const status = (await servers.begin(place).ask("getStatus", {}, call)) as GetStatusResponse;
    if (status.leaderId !== "") return status;
    leaderless ??= { status, place };
    throw new ClusterduckError("NOT_LEADER", `Coordinator ${status.coordinatorId} has no leader`);
  };
  try {
    const turnMs = STATUS_TURN_MS;
    return (await askQuestion({ servers: servers.count, ask, options, turnMs })) as GetStatusResponse;
  } catch (thrown) {
    const known = leaderless as { readonly status: GetStatusResponse; readonly place: number } | null;
    if (known === null) throw thrown;
    servers.prefer(known.place);
    return known.status;
  }
}

async function* stream(
  { servers, method, onOld }: Asked,
  request: Init,
  options?: CallOptions,
): AsyncIterable<unknown> {
  // A stream may have nothing to say for long, and would not tell whether anybody is there.
  await findLeader(servers, options);
  const turns = servers.begin();
  let wanted = request;
  for (let tried = 1; ; tried++) {
    let hasBegun = false;
    try {
      for await (const answer of turns.stream(method.localName, wanted, options)) {
        hasBegun = true;
        yield answer;
      }
      return;
    } catch (thrown) {
      const mayBeOld = !hasBegun && wanted === request && saysNoLeader(thrown);
      if (
        mayBeOld &&
        onOld !== null &&
        (await tellOld(turns, (status) => onOld(status, thrown.message), options))
      ) {
        wanted = { ...request, isStale: true };
        continue;
      }
      if (hasBegun && isPassing(thrown)) servers.prefer(servers.favourite + 1);
      // What came already must not come again: the caller knows where to go on.
      if (hasBegun || !isPassing(thrown) || tried >= servers.count) throw thrown;
      turns.next();
    }
  }
}

function isChange(method: Method): boolean {
  return (
    hasField(method, "requestId") || CHANGES_WITHOUT_REQUEST_ID.some((name) => name === method.localName)
  );
}

/** Whether the method's request has such a field. */
function hasField({ input }: Method, name: string): boolean {
  return input.fields.some(({ localName }) => localName === name);
}
