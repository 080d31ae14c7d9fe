import type { MessageInitShape } from "@bufbuild/protobuf";
import { maskSecrets, unmaskSecrets } from "../../../../common/config/secrets/masks.js";
import { allows } from "../../../state/features.js";
import { secretValuesField } from "../../../../common/config/secrets/variables.js";
import { configLossesOf, configRisksOf } from "../../../state/config/config-losses.js";
import { assertNoNewConflicts } from "../../../../common/config/proxies/balancer-conflicts.js";
import { diffConfig } from "../../../../common/config/diff.js";
import type { ConfigChange } from "../../../../common/config/diff.js";
import type { StateView } from "../../../state/model.js";
import { formatWarnings } from "../../../../common/config/problems/problem.js";
import type { FileConfig } from "../../../../common/config/model.js";
import { withoutPassphrase } from "../../../../common/config/secrets/without-passphrase.js";
import { ClusterduckError } from "../../../../common/errors.js";
import type {
  ApplyConfigRequest,
  ApplyConfigResponseSchema,
} from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import { previewCommand } from "../../../state/machine.js";
import { quoteList } from "../../../state/state.js";
import type { Requester } from "../../../replica/replica.js";
import { ensureTierSecret } from "../../../members/credentials/tier-secret.js";
import { validateModules } from "./validate-modules.js";
import { clusterSummary, configEffectsOf } from "./config-effects.js";
import { balancerChanges } from "./balancer-changes.js";
import {
  configChangeView,
  configRevisions,
  requireConfig,
  parseNamedConfig,
} from "./config-history-methods.js";
import type { ControlContext, ControlHandlers } from "../../context.js";
import { requireConfigFeatures } from "../../rpc/feature-gate.js";
import { requireFeature, requesterOf, oncePerRequest, proposeFor } from "../../rpc/propose.js";
import { readReason } from "../../rpc/arguments.js";

/** The control methods that read and apply the replicated configuration. */
export function configMethods(context: ControlContext): ControlHandlers<"getConfig" | "applyConfig"> {
  const { replica } = context;
  return {
    getConfig: async (request) => {
      const { yaml, revision, source } = requireConfig(replica.state, request.revision);
      return {
        yaml: maskSecrets(yaml, await ensureMaskKey(context, yaml)),
        revision: BigInt(revision),
        source,
      };
    },

    applyConfig: async (request, call) => {
      const requester = requesterOf(request, call);
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "applyConfig", {
        execute: async (): Promise<MessageInitShape<typeof ApplyConfigResponseSchema>> => {
          const resolved = await resolveRequest(context, request);
          const fileName = resolved.fileName || "configuration";
          const parsed = await parseNamedConfig(context, resolved.yaml, fileName);
          const plan = await apply(context, requester, resolved, parsed);
          return { ...plan, warnings: formatWarnings(parsed, fileName) };
        },
        replay: ({ index }) => ({
          changes: [],
          revision: BigInt(index),
          index: BigInt(index),
          isRepeated: true,
        }),
      });
    },
  };
}

/** The key from which placeholders for secrets are derived: the shared secret, which is created on first use. */
async function ensureMaskKey({ replica, coordinatorId }: ControlContext, yaml: string): Promise<string> {
  const { joinSecret } = replica.state;
  if (maskSecrets(yaml, "") === yaml) return joinSecret;
  // Without a leader the configuration can still be read, but its placeholders cannot be applied again.
  return ensureTierSecret(replica, coordinatorId);
}

/** Resolves a revert or masked secrets to the YAML to apply. Requires a preceding read barrier. */
async function resolveRequest(
  context: ControlContext,
  request: ApplyConfigRequest,
): Promise<ApplyConfigRequest> {
  const { state } = context.replica;
  const { revertTo } = request;
  const reason = readReason(request);
  if (reason !== "" || revertTo !== undefined)
    await requireFeature(context, "configHistory", "--reason or the configuration history");
  if (revertTo === undefined) {
    const texts = configRevisions(state).map(({ yaml }) => yaml);
    return { ...request, yaml: unmaskSecrets(request.yaml, texts, state.joinSecret) };
  }
  const { yaml } = requireConfig(state, revertTo);
  const revertReason = `revert to revision ${revertTo}`;
  return {
    ...request,
    yaml,
    fileName: `revision ${revertTo}`,
    reason: reason === "" ? revertReason : `${revertReason}: ${reason}`,
  };
}

async function apply(
  context: ControlContext,
  requester: Requester,
  request: ApplyConfigRequest,
  { replicated, secretValues }: FileConfig,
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
  const changes = diffConfig(before.value, replicated);
  assertNoNewConflicts(replicated, before.value);
  await validateModules(context, replicated);
  // The plan includes the effects on a module that only the new configuration needs.
  await context.modules.startForState({ ...replica.state, config: { ...before, value: replicated } });
  const command = {
    type: "applyConfig",
    config: replicated,
    yaml: withoutPassphrase(request.yaml),
    ...(allows(replica.state, "secretVariables") && secretValuesField(secretValues)),
    source: "api",
    fileHash: "",
    // Reject the commit if the configuration has changed since the plan was computed.
    ifRevision: before.revision,
    ...(request.reason === "" ? {} : { reason: request.reason }),
  } as const;
  // Skip the preview if nothing changes: rendering everything twice is slow with many nodes.
  const plan =
    changes.length === 0
      ? {}
      : planOf(context, changes, previewCommand(replica.state, command), request.withRendered);
  if (request.isDryRun || changes.length === 0)
    return { ...plan, revision: BigInt(before.revision), index: BigInt(replica.state.index) };
  await requireConfigFeatures(context, replicated);
  const index = await proposeFor(context, requester, command);
  return { ...plan, revision: BigInt(replica.state.config.revision), index: BigInt(index) };
}

function planOf(
  context: ControlContext,
  changes: readonly ConfigChange[],
  after: StateView,
  withRendered: boolean,
) {
  const { state: before } = context.replica;
  const declared = context.declarations.effectsOf(after.config.value);
  const preview = { ...declared, before, after, balancers: context.balancers.balancers() };
  return {
    changes: changes.map((change) => ({
      ...configChangeView(change),
      summary: clusterSummary(change, preview),
    })),
    effects: configEffectsOf(
      preview,
      context.modules.running.flatMap(({ configEffects }) => configEffects?.(preview) ?? []),
    ),
    losses: [...configLossesOf(before, after.config.value)],
    risks: configRisksOf(before, after.config.value, declared.evicted),
    balancers: balancerChanges(before, after, withRendered).map((change) => ({
      ...change,
      connections: openConnections(context, change.name),
    })),
  };
}

/** A blank configuration usually comes from a failed pipe or an empty file. */
function isBlank(yaml: string): boolean {
  return yaml.split("\n").every((line) => /^\s*(#|$)/.test(line));
}

function openConnections({ balancers }: ControlContext, name: string | undefined): bigint {
  const proxies = balancers.balancers().find((each) => each.name === name)?.proxies ?? [];
  return BigInt(proxies.reduce((sum, { health }) => sum + (health?.connections ?? 0), 0));
}
