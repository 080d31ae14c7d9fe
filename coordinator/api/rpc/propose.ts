import { invalidArgument, ClusterduckError } from "../../../common/errors.js";
import type { Replica, Requester } from "../../replica/replica.js";
import type { Command } from "../../state/commands.js";
import { assertAccepted } from "../../replica/replica.js";
import type { RequestRecord } from "../../state/model.js";
import { resultOfDuplicate } from "../../state/requests.js";
import { ELECTION_WAIT_MS } from "../../members/with-leader.js";
import { allows, membersWithout } from "../../state/features.js";
import type { Feature } from "../../state/features.js";
import { quoteList } from "../../state/state.js";
import type { ControlContext } from "../context.js";

const REQUEST_ID = /^[\w-]{0,64}$/;
const FEATURE_POLL_MS = 50;

/** The author and request ID to record with a change. @throws ClusterduckError INVALID_ARGUMENT */
export function requesterOf(
  { requestId }: { readonly requestId: string },
  { caller }: { readonly caller: string },
): Requester {
  if (REQUEST_ID.test(requestId)) return { by: `api:${caller}`, requestId };
  throw invalidArgument(
    `request ID ${JSON.stringify(requestId.slice(0, 200))}`,
    "up to 64 letters, digits, - or _, such as a ULID",
  );
}

/**
 * Waits until all coordinators support a feature. Right after a start, they may not have reported their levels yet.
 * @param description Names the feature in the error message, such as "access tokens".
 * @throws ClusterduckError VERSION_UNSUPPORTED if a coordinator is too old; UNREACHABLE if one does not report.
 */
export async function requireFeature(
  { replica, clock }: Pick<ControlContext, "replica" | "clock">,
  feature: Feature,
  description: string,
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + ELECTION_WAIT_MS;
  while (!allows(replica.state, feature)) {
    const older = membersWithout(replica.state, feature);
    if (older.length > 0)
      throw new ClusterduckError(
        "VERSION_UNSUPPORTED",
        `Cannot use ${description} until all coordinators are upgraded: ${quoteList(older)} ${older.length === 1 ? "runs" : "run"} an older version`,
        { hint: "Upgrade all coordinators; duckctl coordinators list shows their versions" },
      );
    if (clock.monotonicMs() >= deadlineMs)
      throw new ClusterduckError(
        "UNREACHABLE",
        `Cannot use ${description} yet: not all coordinators have reported their feature level`,
        { hint: "Try again when duckctl coordinators list shows that all coordinators are responding" },
      );
    await clock.sleep(FEATURE_POLL_MS);
  }
}

/**
 * Commits a command and returns its log index. For a retry, that is the index of the first attempt.
 * @throws ClusterduckError if the state machine rejects the command or the log cannot commit it.
 */
export async function proposeFor(
  { replica }: { readonly replica: Replica },
  { by, requestId }: Requester,
  command: Command,
): Promise<number> {
  const { result, position } = await replica.propose(command, by, requestId);
  assertAccepted(result);
  return replica.state.requests.get(requestId)?.index ?? position.index;
}

/**
 * Makes a change idempotent: runs `execute`, or `replay` if the request ID is already recorded. The ID is checked again
 * after a failure, because the cause may be an earlier attempt of the same request.
 * @throws ClusterduckError from `execute`, or the error that rejected the first attempt.
 */
export async function oncePerRequest<Result, Replayed>(
  replica: Pick<Replica, "state">,
  { requestId }: Requester,
  type: Command["type"],
  { execute, replay }: { execute: () => Promise<Result>; replay: (first: RequestRecord) => Replayed },
): Promise<Result | Replayed> {
  const replayIfRecorded = (): Replayed | null => {
    const first = replica.state.requests.get(requestId);
    const result = resultOfDuplicate(replica.state, requestId, type);
    if (first === undefined || result === null) return null;
    assertAccepted(result);
    return replay(first);
  };
  const recorded = replayIfRecorded();
  if (recorded !== null) return recorded;
  try {
    return await execute();
  } catch (thrown) {
    const recordedLater = replayIfRecorded();
    if (recordedLater === null) throw thrown;
    return recordedLater;
  }
}

/** Commits a command once per request ID. `respond` builds the response, for the first request and for a repeat. */
export function proposeOnce<Response>(
  context: { readonly replica: Replica },
  requester: Requester,
  command: Command,
  respond: (index: number) => Response,
): Promise<Response> {
  return oncePerRequest(context.replica, requester, command.type, {
    execute: () => proposeFor(context, requester, command).then(respond),
    replay: ({ index }) => respond(index),
  });
}
