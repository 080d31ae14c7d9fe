import type { MessageInitShape } from "@bufbuild/protobuf";
import { maskSecrets, unmaskSecrets } from "../../../common/config/secrets.js";
import { configLossesOf } from "../../state/config/apply-config.js";
import { assertNoNewConflicts } from "../../../common/config/balancer-conflicts.js";
import { diffConfig } from "../../../common/config/diff.js";
import { ConfigError, formatWarnings } from "../../../common/config/problem.js";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import { withoutPassphrase } from "../../../common/config/without-passphrase.js";
import { ClusterduckError } from "../../../common/errors.js";
import type {
  ApplyConfigRequest,
  ApplyConfigResponseSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { previewCommand } from "../../state/machine.js";
import { quoteList } from "../../state/state.js";
import type { Requester } from "../../state/requests.js";
import { ensureTierSecret } from "../../members/tier-secret.js";
import { admitModules } from "./admit-modules.js";
import { balancerChanges } from "./balancer-changes.js";
import { changeView, keptConfigs, requireConfig } from "./config-history-methods.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { actionsKnownToAll, knownToAll } from "../rpc/feature-gate.js";
import { askerOf, once, proposeFor } from "../rpc/propose.js";
import { readReason } from "../rpc/read-reason.js";
import { upToDate } from "../rpc/read-barrier.js";

export function configMethods(context: ControlContext): ControlHandlers<"getConfig" | "applyConfig"> {
  const { replica } = context;
  return {
    getConfig: async (request) => {
      await upToDate(replica, request);
      const { yaml, revision, source } = requireConfig(replica.state, request.revision);
      return { yaml: maskSecrets(yaml, await maskKey(context, yaml)), revision: BigInt(revision), source };
    },

    applyConfig: async (request, call) => {
      const asker = askerOf(request, call);
      await replica.readBarrier();
      return once(
        replica,
        { ...asker, type: "applyConfig" },
        async (): Promise<MessageInitShape<typeof ApplyConfigResponseSchema>> => {
          const wish = await wishOf(context, request);
          const fileName = wish.fileName || "configuration";
          const parsed = await context.parseConfig(wish.yaml).catch((thrown: unknown) => {
            throw thrown instanceof ConfigError ? thrown.withFileName(fileName) : thrown;
          });
          const plan = await apply(context, asker, wish, parsed.replicated);
          return { ...plan, warnings: formatWarnings(parsed, fileName) };
        },
        ({ index }) => ({ changes: [], revision: BigInt(index), index: BigInt(index), isRepeated: true }),
      );
    },
  };
}

/** The words for secrets are made with the tier's own, which is made when it is first needed. */
async function maskKey({ replica, coordinatorId }: ControlContext, yaml: string): Promise<string> {
  const { joinSecret } = replica.state;
  if (maskSecrets(yaml, "") === yaml) return joinSecret;
  // Without a leader it can be read, though not be applied again as it is.
  return ensureTierSecret(replica, coordinatorId);
}

/** What is to be applied, and why. To be asked once all is known here: what is read has to fit what runs. */
async function wishOf(context: ControlContext, request: ApplyConfigRequest): Promise<ApplyConfigRequest> {
  const { state } = context.replica;
  const { revertTo } = request;
  const reason = readReason(request);
  if (reason !== "" || revertTo !== undefined)
    await knownToAll(context, "configHistory", "--reason or the configuration history");
  if (revertTo === undefined) {
    const texts = keptConfigs(state).map(({ yaml }) => yaml);
    return { ...request, yaml: unmaskSecrets(request.yaml, texts, state.joinSecret) };
  }
  const { yaml } = requireConfig(state, revertTo);
  const words = `revert to revision ${revertTo}`;
  return {
    ...request,
    yaml,
    fileName: `revision ${revertTo}`,
    reason: reason === "" ? words : `${words}: ${reason}`,
  };
}

async function apply(
  context: ControlContext,
  asker: Requester,
  request: ApplyConfigRequest,
  replicated: ReplicatedConfig,
): Promise<MessageInitShape<typeof ApplyConfigResponseSchema>> {
  const { replica } = context;
  const before = replica.state.config;
  const ifRevision = request.ifRevision === undefined ? null : Number(request.ifRevision);
  if (ifRevision !== null && ifRevision !== before.revision) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot apply the configuration: it is based on revision ${ifRevision}, but the current revision is ${before.revision}`,
      { hint: "duckctl config diff" },
    );
  }
  const clusters = Object.keys(before.value.clusters);
  if (isBlank(request.yaml) && clusters.length > 0) {
    const message = `The configuration is empty, and would remove ${quoteList(clusters)}`;
    throw new ClusterduckError("INVALID_ARGUMENT", message, {
      hint: 'To remove all clusters, apply "clusters: {}"',
    });
  }
  const changes = diffConfig(before.value, replicated).map(changeView);
  const losses = [...configLossesOf(replica.state, replicated)];
  assertNoNewConflicts(replicated, before.value);
  await admitModules(context, replicated);
  const command = {
    type: "applyConfig",
    config: replicated,
    yaml: withoutPassphrase(request.yaml),
    source: "api",
    fileHash: "",
    // Nobody may have changed it between the plan and the commit.
    ifRevision: before.revision,
    ...(request.reason === "" ? {} : { reason: request.reason }),
  } as const;
  // To render everything twice takes a while where there are many nodes.
  const balancers =
    changes.length === 0
      ? []
      : balancerChanges(replica.state, previewCommand(replica.state, command), request.withRendered).map(
          (change) => ({ ...change, connections: openConnections(context, change.name) }),
        );
  const plan = { changes, losses, balancers };
  if (request.isDryRun || changes.length === 0)
    return { ...plan, revision: BigInt(before.revision), index: BigInt(replica.state.index) };
  await actionsKnownToAll(context, replicated);
  const index = await proposeFor(context, asker, command);
  return { ...plan, revision: BigInt(replica.state.config.revision), index: BigInt(index) };
}

/** A pipe that failed, or a file that was never filled. */
function isBlank(yaml: string): boolean {
  return yaml.split("\n").every((line) => /^\s*(#|$)/.test(line));
}

function openConnections({ balancers }: ControlContext, name: string | undefined): bigint {
  const proxies = balancers.balancers().find((each) => each.name === name)?.proxies ?? [];
  return BigInt(proxies.reduce((sum, { health }) => sum + (health?.connections ?? 0), 0));
}
