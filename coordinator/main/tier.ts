import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import { CONFIG_LIMITS } from "../../common/config/defaults.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService, joinHandlers } from "../../common/grpc/service.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { MAX_FRAME_BYTES } from "../log/transport/codec.js";
import type { Peer } from "../log/transport/peer-transport.js";
import { handleJoin } from "../members/joining/join-handler.js";
import { handleForwarded } from "../api/rpc/forward-to-leader.js";
import type { FoundingView } from "../members/joining/bootstrap-protocol.js";
import { founderOf } from "../members/identity.js";
import { bootId } from "../../common/process/processes.js";
import { localProxiesToWire } from "../deliver/local-proxies.js";
import { LeaderHistory } from "../members/health/leader-history.js";
import { handOverWhenUnfit } from "../members/health/unfit-leader.js";
import { supportsRejoinOf } from "../members/joining/former-member.js";
import { introduceHandler, introduceTo } from "../members/joining/introduction.js";
import { rejoinAfterMsOf } from "../members/joining/rejoin.js";
import { MembershipReconciler } from "../members/membership-reconciler.js";
import { VoteReceiver } from "../decide/loop/vote-receiver.js";
import { VoteSender } from "../decide/loop/vote-sender.js";
import { enrollService } from "../setup/enroll-service.js";
import type { ReportedProxies } from "../decide/loop/vote-receiver.js";
import type { Closers } from "../../common/async/closers.js";
import type { TierHooks } from "./control-loops.js";
import type { OpenedState } from "./open-state.js";
import type { RunningServers, ServerOptions } from "./serve.js";

type TierOptions = Pick<ServerOptions, "options" | "opened" | "loops" | "modules" | "identity"> & {
  readonly membership: NonNullable<OpenedState["membership"]>;
  readonly servers: RunningServers;
  /** The problem with this coordinator's configuration file, if any. */
  readonly fileTrouble: () => FileTrouble | null;
};

export type TierServices = TierHooks & {
  /** On the leader, the problems that the other coordinators report with their configuration files. */
  fileTroubles(): ReadonlyMap<string, FileTrouble>;
  /** On the leader, the state of the other coordinators' local proxies. */
  localProxies(): ReadonlyMap<string, ReportedProxies>;
};

/**
 * Starts what a tier needs besides the log (membership, vote exchange and call forwarding to the leader), and serves
 * the port that other coordinators connect to.
 * @throws ClusterduckError LISTEN_FAILED.
 */
export async function startTier(parts: TierOptions, closers: Closers): Promise<TierServices> {
  const { options, opened, membership, identity, fileTrouble, modules } = parts;
  const { id, raft, caKey } = options.file.config.coordinator;
  const { tls, passphrase, log, replica, watch, clock, idleClock } = opened;
  const { decisions, envoys } = parts.loops;
  const { clients, control, rateLimiter, notes, syncStatuses } = parts.servers;
  const { clusterId, incarnation, founders } = membership.file;
  const logger = options.logger.child("tier");
  const self = () => identity.self();
  const boot = bootId();
  const { replaceDeadAfterMs } = raft;
  const reconciler = new MembershipReconciler({
    ...opened,
    self,
    clusterId,
    replaceDeadAfterMs,
    clock: idleClock,
    logger,
  });
  const base = { id, self, log, state: replica.state, clock, logger };
  const receiver = new VoteReceiver({
    ...base,
    votes: decisions.memberVotes,
    admit: async (member) => {
      await reconciler.record(member);
      await reconciler.updateAddress(member);
    },
  });
  watch.setReportSource((member) => receiver.reportOf(member));
  envoys.setRemoteEnvoys(() => {
    const reported = receiver.envoys;
    const expected = watch.members().filter((member) => member.state !== "missing" && member.id !== id);
    return expected.every((member) => reported.has(member.id)) ? [...reported.values()].flat() : null;
  });
  const sender = new VoteSender({
    ...base,
    clients,
    report: () => ({ ...watch.ownReport(), observed: parts.servers.observedProblems() }),
    fileTrouble,
    envoys: () => envoys.connected(),
    localProxies: () => localProxiesToWire(syncStatuses(), boot, clock.monotonicMs()),
    ownVote: (node) => decisions.ownVote(node),
  });
  const history = new LeaderHistory({ id, log, replica, watch, clock: idleClock, logger });
  closers.add(() => {
    sender.close();
    reconciler.close();
    history.close();
    clients.close();
    watch.close();
  });
  const fault = (): string | null => {
    if (opened.space?.isFull === true) return "the disk is full";
    return parts.loops.triggers.isImpaired() ? "trigger commands cannot start on this host" : null;
  };
  closers.add(handOverWhenUnfit({ log, watch, fault, clock, logger }));
  const diskIdAt = ({ id: member, address }: Peer): Promise<string | null> =>
    introduceTo(clients.at(address), address, foundingViewOf(parts, member), {
      version: self().version,
      passphrase,
      call: { timeoutMs: INTRODUCE_TIMEOUT_MS },
    }).then(
      (view) => view?.self.diskId ?? null,
      () => null,
    );
  const rejoin = { founders, diskIdAt, rejoinAfterMs: rejoinAfterMsOf(options.file.config.coordinator) };
  const joinOptions = { ...opened, ...rejoin, self, clusterId, incarnation, reconciler, clients, logger };
  const own: Partial<ServiceHandlers<typeof TierService>> = {
    report: (requests, context) => receiver.serve(requests, context),
    forwardCall: handleForwarded(control, log),
    introduce: introduceHandler({
      view: (caller) => foundingViewOf(parts, caller),
      onView: () => undefined,
      version: self().version,
      passphrase,
    }),
    challenge: async () => passphrase.challenge(),
    join: (request, context) => handleJoin(joinOptions, request, context),
  };
  const ofModules = modules.list.map(({ peerMethods }) => peerMethods?.(modules.core));
  const service = bindService(TierService, joinHandlers(TierService, [own, ...ofModules]), ["member"]);
  const services = membership.transport === null ? [service] : [membership.transport.service, service];
  if (tls !== null && caKey !== null)
    services.push(enrollService({ ...joinOptions, tls, caKey, rateLimiter, notes }));
  const server = await createGrpcServer({
    listen: raft.address,
    services,
    tls,
    logger: options.logger.child("raft"),
    hasSocket: true,
    messageBytesMax: MESSAGE_BYTES_MAX,
  });
  closers.own(server);
  return {
    clients,
    voted: (nodes) => sender.onVoted(nodes),
    presenceOf: (member) => receiver.presenceOf(member),
    fileTroubles: () => receiver.fileTroubles,
    localProxies: () => receiver.localProxies,
  };
}

const INTRODUCE_TIMEOUT_MS = 2_000;
/** Fits both the largest log entry and a forwarded call that carries a configuration file. */
const MESSAGE_BYTES_MAX = Math.max(MAX_FRAME_BYTES, CONFIG_LIMITS.fileBytes + 128 * 1024);

/** The response of an existing tier's member to a coordinator that is bootstrapping. */
function foundingViewOf(
  { options, opened, membership, identity }: TierOptions,
  peerId: string,
): FoundingView {
  const { replica, log } = opened;
  const { founders } = membership.file;
  const own = founderOf(identity.self());
  // The replicated state may not list all founders yet. One that was removed before it reported has no disk ID there.
  const reported = [...replica.state.members.values()].filter(({ diskId }) => diskId !== "").map(founderOf);
  const members = [...new Map([...founders, own, ...reported].map((each) => [each.id, each])).values()];
  return {
    self: own,
    expect: log.status().members.length,
    // The caller contacts these, and would wait for the addresses of removed members.
    known: members.filter(({ id }) => (replica.state.members.get(id)?.removedAtMs ?? null) === null),
    promised: founders.length === 0 ? null : founders,
    acceptsRejoin:
      rejoinAfterMsOf(options.file.config.coordinator) !== null && supportsRejoinOf(replica.state, peerId),
    clusterId: opened.installationId(),
    members,
  };
}
