import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ROLES } from "../../../common/auth/roles.js";
import type { Grant } from "../../../common/auth/roles.js";
import { ClusterduckError, invalidArgument } from "../../../common/errors.js";
import { isTlsName } from "../../../common/tls/identity.js";
import type {
  AccessTokenSchema,
  CreateAccessTokenRequest,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { AccessTokenRecord, AuditRecord } from "../../state/access/model.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireFeature, requesterOf, proposeFor, proposeOnce } from "../rpc/propose.js";
import { requireCluster } from "../rpc/arguments.js";
import { invalidityReason, idOfHash } from "./tokens.js";

type AccessMethods = ControlHandlers<
  "createAccessToken" | "listAccessTokens" | "revokeAccess" | "createSignInCode" | "listAudit"
>;

export const ACCESS_TOKEN_MIN_MS = 60_000;
/** Tokens must expire, so that an admin reviews them from time to time. */
export const ACCESS_TOKEN_MAX_MS = 400 * 86_400_000;
const HASH = /^[0-9a-f]{64}$/;
const DEFAULT_AUDIT_LIMIT = 100;

/** The control methods for access tokens, sign-in codes and the audit log. */
export function accessMethods(context: ControlContext): AccessMethods {
  const { replica, clock, sessions, webUi } = context;
  const tokenView = (token: AccessTokenRecord) => accessTokenView(token, clock.wallMs());
  return {
    createAccessToken: async (request, call) => {
      const requester = requesterOf(request, call);
      await requireFeature(context, "access", "access tokens");
      const grant = validateTokenRequest(request, context);
      const { name, hash, validMs } = request;
      const id = idOfHash(hash);
      const respond = () => {
        const token = replica.state.accessTokens.get(id);
        return token === undefined ? {} : { token: tokenView(token) };
      };
      const expiresAtMs = Math.round(clock.wallMs() + validMs);
      const command = { type: "addAccessToken", token: { id, name, hash, expiresAtMs, ...grant } } as const;
      return proposeOnce(context, requester, command, respond);
    },

    listAccessTokens: async () => {
      const tokens = [...replica.state.accessTokens.values()];
      return { tokens: tokens.sort((left, right) => right.madeAtMs - left.madeAtMs).map(tokenView) };
    },

    revokeAccess: async (request, call) => {
      await requireFeature(context, "access", "access tokens");
      await proposeFor(context, requesterOf(request, call), { type: "revokeAccess", id: request.id });
      return { id: request.id };
    },

    createSignInCode: async (_request, { who }) => {
      const { httpAddress, isHttps } = webUi();
      if (httpAddress === "") {
        throw new ClusterduckError(
          "CONFLICT",
          `Coordinator "${context.coordinatorId}" does not serve the web UI: HTTP is disabled`,
          {
            hint: "Enable it with `coordinator: {http: HOST:PORT}`, or choose another coordinator with --server",
          },
        );
      }
      return { code: sessions.createCode(who), httpAddress, isHttps };
    },

    listAudit: async (request) => {
      const { audit, refusals } = replica.state;
      const limit = request.limit === 0 ? DEFAULT_AUDIT_LIMIT : request.limit;
      const newest = [...audit.slice(-limit), ...refusals.slice(-limit)].sort(
        (left, right) => right.index - left.index,
      );
      return { entries: newest.slice(0, limit).map(auditView) };
    },
  };
}

/** Returns the requested grant. @throws ClusterduckError INVALID_ARGUMENT, NOT_FOUND */
function validateTokenRequest(
  { grant, name, hash, validMs }: CreateAccessTokenRequest,
  context: ControlContext,
): Grant {
  const role = ROLES.find((each) => each === grant?.role && each !== "guest");
  if (role === undefined)
    throw invalidArgument(`role ${JSON.stringify(grant?.role ?? "")}`, "viewer, operator or admin");
  if (!isTlsName(name))
    throw invalidArgument(`name ${JSON.stringify(name)}`, "up to 128 letters, digits or any of _ . : @ -");
  if (!HASH.test(hash)) throw invalidArgument("token hash", "a hexadecimal SHA-256 hash");
  if (!(validMs >= ACCESS_TOKEN_MIN_MS && validMs <= ACCESS_TOKEN_MAX_MS))
    throw invalidArgument(`validity ${validMs} ms`, "1 minute to 400 days");
  const clusters = grant?.clusters ?? [];
  for (const cluster of clusters) requireCluster(context.replica.state, cluster);
  return { role, clusters: clusters.length === 0 ? null : clusters };
}

function accessTokenView(
  token: AccessTokenRecord,
  wallMs: number,
): MessageInitShape<typeof AccessTokenSchema> {
  const { id, name, role, clusters, by, madeAtMs, expiresAtMs, revokedAtMs } = token;
  return {
    id,
    name,
    grant: { role, clusters: [...(clusters ?? [])] },
    state: revokedAtMs !== null ? "revoked" : invalidityReason(token, wallMs) === null ? "open" : "expired",
    madeAt: timestampFromMs(madeAtMs),
    expiresAt: timestampFromMs(expiresAtMs),
    madeBy: by,
  };
}

function auditView({ index, atMs, by, what, why, isRefused, count }: AuditRecord) {
  return { index: BigInt(index), at: timestampFromMs(atMs), by, what, why, isRefused, count };
}
