import type { FileTrouble } from "../../common/config/file-trouble.js";
import type { Clock } from "../../common/async/clock.js";
import { CONFIG_LIMITS } from "../../common/config/defaults.js";
import type { ListenConfig } from "../../common/config/model.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import type { Logger } from "../../common/logging/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import type { TlsSource } from "../../common/tls/source.js";
import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { DecisionLoop } from "../decide/loop/decision-loop.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { MAX_FRAME_BYTES } from "../log/transport/codec.js";
import type { Replica } from "../replica/replica.js";
import { handleJoin } from "../members/join-handler.js";
import { handleForwarded } from "../api/rpc/forward-to-leader.js";
import type { Founder, FoundingView } from "../members/bootstrap-protocol.js";
import { founderOf } from "../members/identity.js";
import type { EnvoyService } from "../deliver/envoy/service.js";
import { identifyProcess } from "../../common/process/processes.js";
import type { BalancerSyncStatus } from "../deliver/sync-status.js";
import { localProxiesToWire } from "../deliver/local-proxies.js";
import type { RunningMember } from "../members/identity.js";
import { LeaderHistory } from "../members/leader-history.js";
import { introduceHandler } from "../members/introduction.js";
import { MembershipReconciler } from "../members/membership-reconciler.js";
import type { MemberClients } from "../members/member-clients.js";
import { VoteReceiver } from "../decide/loop/vote-receiver.js";
import type { MemberPresence } from "../decide/loop/vote-receiver.js";
import { VoteSender } from "../decide/loop/vote-sender.js";
import type { TierPassphrase } from "../members/tier-passphrase.js";
import type { TierWatch } from "../members/tier-watch.js";
import { enrollService } from "../setup/enroll-service.js";
import type { EnrollOptions } from "../setup/enroll-service.js";
import type { ReportedProxies } from "../decide/loop/vote-receiver.js";

export type TierOptions = {
  readonly self: () => RunningMember;
  readonly clusterId: string;
  /** See `TierFile.incarnation`. */
  readonly incarnation: string;
  /** The founders known to this member. The replicated state may not list all of them yet. */
  readonly founders: readonly Founder[];
  readonly log: ReplicatedLog;
  readonly replica: Replica;
  readonly decisions: Pick<DecisionLoop, "memberVotes" | "ownVote">;
  /** This coordinator's own view of the proxies. */
  readonly ledger: () => readonly BalancerSyncStatus[];
  readonly envoys: Pick<EnvoyService, "connected" | "setRemoteEnvoys">;
  readonly watch: TierWatch;
  readonly clients: MemberClients;
  /** The local control service, which does not forward to the leader. */
  readonly control: BoundService;
  readonly tls: TlsSource | null;
  /** See `CoordinatorConfig.caKey`. */
  readonly caKey: string | null;
  readonly rateLimiter: EnrollOptions["rateLimiter"];
  readonly notes: EnrollOptions["notes"];
  readonly passphrase: TierPassphrase;
  /** The problem with this coordinator's configuration file, if any. */
  readonly fileTrouble: () => FileTrouble | null;
  /** See `RaftTransportConfig.replaceDeadAfterMs`. */
  readonly replaceDeadAfterMs: number | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

export interface TierServices {
  /** For `serveTier`. */
  readonly services: readonly BoundService[];
  /** Call this when this coordinator's votes on these nodes were recomputed. */
  voted(nodes: readonly NodeRef[]): void;
  /** On the leader, the presence of another coordinator. */
  presenceOf(id: string): MemberPresence | undefined;
  /** On the leader, the problems that the other coordinators report with their configuration files. */
  fileTroubles(): ReadonlyMap<string, FileTrouble>;
  /** On the leader, the state of the other coordinators' local proxies. */
  localProxies(): ReadonlyMap<string, ReportedProxies>;
  close(): void;
}

/** Starts what a tier needs besides the log: membership, vote exchange and call forwarding to the leader. */
export function startTier(options: TierOptions): TierServices {
  const { self, log, replica, decisions, watch, clients, control, passphrase, clock, logger } = options;
  const { id } = self();
  const boot = identifyProcess(process.pid)?.boot ?? "";
  const keeper = new MembershipReconciler({ ...options, log });
  const receiver = new VoteReceiver({
    id,
    log,
    state: replica.state,
    votes: decisions.memberVotes,
    admit: async (member) => {
      await keeper.record(member);
      await keeper.updateAddress(member);
    },
    clock,
    logger,
  });
  watch.setReportSource((member) => receiver.reportOf(member));
  options.envoys.setRemoteEnvoys(() => {
    const reported = receiver.envoys();
    const expected = watch.members().filter((member) => member.state !== "missing" && member.id !== id);
    return expected.every((member) => reported.has(member.id)) ? [...reported.values()].flat() : null;
  });
  const sender = new VoteSender({
    self,
    log,
    state: replica.state,
    clients,
    report: () => watch.ownReport(),
    fileTrouble: options.fileTrouble,
    envoys: () => options.envoys.connected(),
    localProxies: () => localProxiesToWire(options.ledger(), boot, clock.monotonicMs()),
    ownVote: (node) => decisions.ownVote(node),
    clock,
    logger,
  });
  const chronicle = new LeaderHistory({ id, log, replica, watch, clock, logger });
  const service = bindService(
    TierService,
    {
      report: (requests, context) => receiver.serve(requests, context),
      forwardCall: handleForwarded(control, log),
      introduce: introduceHandler({
        view: () => viewOf(options),
        onView: () => undefined,
        version: self().version,
        passphrase,
      }),
      challenge: async () => passphrase.challenge(),
      join: (request, context) => handleJoin({ ...options, keeper }, request, context),
    },
    ["member"],
  );
  const { tls, caKey } = options;
  const enrolling = tls === null || caKey === null ? [] : [enrollService({ ...options, keeper, tls, caKey })];
  return {
    services: [service, ...enrolling],
    voted: (nodes) => sender.voted(nodes),
    presenceOf: (member) => receiver.presenceOf(member),
    fileTroubles: () => receiver.fileTroubles(),
    localProxies: () => receiver.localProxies(),
    close: () => {
      sender.close();
      keeper.close();
      chronicle.close();
      clients.close();
      watch.close();
    },
  };
}

/** Serves the port that other coordinators connect to. @throws ClusterduckError LISTEN_FAILED */
export async function serveTier(options: {
  readonly listen: ListenConfig;
  readonly services: readonly BoundService[];
  readonly tls: TlsSource | null;
  readonly logger: Logger;
}): Promise<{ readonly close: () => Promise<void> }> {
  const server = await createGrpcServer({ ...options, hasSocket: true, messageBytesMax: MESSAGE_BYTES_MAX });
  return { close: () => server.close() };
}

/** Fits both the largest log entry and a forwarded call that carries a configuration file. */
const MESSAGE_BYTES_MAX = Math.max(MAX_FRAME_BYTES, CONFIG_LIMITS.fileBytes + 128 * 1024);

/** The response of an existing tier's member to a coordinator that is bootstrapping. */
function viewOf({ self, clusterId, founders, replica, log }: TierOptions): FoundingView {
  const own = founderOf(self());
  const reported = [...replica.state.members.values()].map(founderOf);
  const members = [...new Map([...founders, own, ...reported].map((each) => [each.id, each])).values()];
  return {
    self: own,
    expect: log.status().members.length,
    known: members,
    promised: null,
    clusterId: replica.state.clusterId || clusterId,
    members,
  };
}
