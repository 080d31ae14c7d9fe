import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { ClusterduckError, invalidArgument } from "../../../common/errors.js";
import type {
  CreateJoinTokenRequest,
  JoinTokenSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { assertCoordinatorId } from "../../members/identity.js";
import type { JoinTokenRecord } from "../../state/access/model.js";
import type { ControlContext, ControlHandlers, JoinTokenSubject, IssuedJoinToken } from "../context.js";
import { requireFeature, requesterOf, oncePerRequest } from "../rpc/propose.js";
import { coordinatorViews } from "../views/coordinator.js";
import { optionalTime } from "../../../common/wire/values.js";

type CoordinatorMethods = ControlHandlers<
  | "listCoordinators"
  | "createJoinToken"
  | "listJoinTokens"
  | "revokeJoinToken"
  | "removeCoordinator"
  | "promoteCoordinator"
  | "transferLeadership"
>;

export const JOIN_TOKEN_MIN_MS = 1_000;
/** Limits how long a leaked token is useful. */
export const JOIN_TOKEN_MAX_MS = 7 * 86_400_000;
/** Limits how many hosts a stolen token can admit. Larger fleets use several tokens. */
const USES_MAX = 10_000;
/** An agent name, in which `*` matches any characters. */
const AGENT_NAME_PATTERN = /^[A-Za-z0-9_.:@*-]{1,128}$/;

/** The control methods for the coordinators' membership and leadership, and for join tokens. */
export function coordinatorMethods(context: ControlContext): CoordinatorMethods {
  const { tierControl, log, replica, clock } = context;
  return {
    listCoordinators: async () => {
      const { leaderId, term } = log.leadership();
      return {
        coordinators: coordinatorViews(context),
        clusterId: replica.state.clusterId,
        leaderId: leaderId ?? "",
        term: BigInt(term),
        commitIndex: BigInt(log.status().commitIndex),
        featureLevel: replica.state.featureLevel.level,
      };
    },

    createJoinToken: async (request, call) => {
      const { validMs } = request;
      const requester = requesterOf(request, call);
      const subject = tokenSubjectOf(request);
      if ("agents" in subject) await requireFeature(context, "joinedAgents", "join tokens for agents");
      if (!(validMs >= JOIN_TOKEN_MIN_MS && validMs <= JOIN_TOKEN_MAX_MS))
        throw invalidArgument(`validity ${validMs} ms`, "1 second to 7 days");
      const respond = ({ token, id: tokenId, addresses, expiresAtMs }: IssuedJoinToken) => ({
        token,
        tokenId,
        addresses: [...addresses],
        expiresAt: timestampFromMs(expiresAtMs),
      });
      return oncePerRequest(replica, requester, "addJoinToken", {
        execute: async () => respond(await tierControl.createJoinToken(subject, validMs, requester)),
        replay: () => respond(tierControl.tokenOf(requester.requestId)),
      });
    },

    listJoinTokens: async () => ({
      tokens: [...replica.state.joinTokens.values()]
        .sort((left, right) => right.madeAtMs - left.madeAtMs)
        .map((each) => joinTokenView(each, clock.wallMs())),
    }),

    // Revoking is idempotent, so it needs no deduplication.
    revokeJoinToken: async (request, call) => ({
      id: await tierControl.revokeJoinToken(request.id, requesterOf(request, call)),
    }),

    removeCoordinator: async (request, call) => {
      const requester = requesterOf(request, call);
      const respond = () => ({ leaderId: log.leadership().leaderId ?? "" });
      return oncePerRequest(replica, requester, "removeMember", {
        execute: () => tierControl.remove(request.id, requester).then(respond),
        replay: respond,
      });
    },

    promoteCoordinator: async ({ id }) => {
      await tierControl.promote(id);
      return {};
    },

    transferLeadership: async ({ to }) => {
      await tierControl.transferLeadership(to);
      const { leaderId, term } = log.leadership();
      return { leaderId: leaderId ?? "", term: BigInt(term) };
    },
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
function tokenSubjectOf({ id, agents }: CreateJoinTokenRequest): JoinTokenSubject {
  if (agents === undefined) {
    assertCoordinatorId(id, "coordinator ID");
    return { coordinatorId: id };
  }
  const { names, uses } = agents;
  if (id !== "") throw invalid("a token is either for a coordinator or for agents");
  if (!AGENT_NAME_PATTERN.test(names))
    throw invalid(
      `${JSON.stringify(names)} is not an agent name or pattern: expected letters, digits or any of _ . : @ - *`,
    );
  if (uses < 1 || uses > USES_MAX) throw invalid(`the number of uses is ${uses}, expected 1 to ${USES_MAX}`);
  return { agents: { names, uses, used: 0 } };
}

function invalid(problem: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid join token: ${problem}`);
}

/** Converts a join token's record to its API message. The state "open" means that it can still be used. */
function joinTokenView(token: JoinTokenRecord, wallMs: number): MessageInitShape<typeof JoinTokenSchema> {
  const { id, coordinatorId, agents, by, madeAtMs, expiresAtMs, end } = token;
  return {
    id,
    coordinatorId,
    state: end?.kind ?? (expiresAtMs <= wallMs ? "expired" : "open"),
    madeAt: timestampFromMs(madeAtMs),
    expiresAt: timestampFromMs(expiresAtMs),
    madeBy: by,
    agents,
    endedAt: optionalTime(end?.atMs),
  };
}
