import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import { KnownSecrets } from "../api/access/known-secrets.js";
import { CONFIG_LIMITS } from "../../common/config/defaults.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import type { CertificateSummary } from "../../common/grpc/sockets/tls-listener.js";
import type { BoundService } from "../../common/grpc/service.js";
import { localAddresses } from "../../common/net/host-identity.js";
import { VERSION } from "../../common/version.js";
import { advertisedAddress, webUiAddress } from "../../common/net/advertised-address.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { agentJoinService, isJoinedAgent } from "../api/agent-join-service.js";
import { createHttpAuth, tokenAuthenticator } from "../api/access/http-auth.js";
import { CallerRateLimiter } from "../api/access/rate-limiter.js";
import { AuditNotes, usageNote } from "../api/access/audit-notes.js";
import { guardService } from "../api/access/guard.js";
import { Sessions } from "../api/access/sessions.js";
import { TokenFiles } from "../api/access/token-files.js";
import { CredentialWatcher } from "../api/access/credential-watcher.js";
import type { ControlContext } from "../api/context.js";
import { controlService } from "../api/control-service.js";
import type { Closers } from "../../common/async/closers.js";
import { bootId } from "../../common/process/processes.js";
import { withCommittedRecords } from "../deliver/sync-status.js";
import type { BalancerSyncStatus } from "../deliver/sync-status.js";
import { withProxiesOfPeers } from "../deliver/local-proxies.js";
import type { CoordinatorCore, ControlAccess } from "../module.js";
import { exportSnapshot } from "../replica/replica-snapshots.js";
import type { CoordinatorModules } from "./modules.js";
import type { OpenedState } from "./open-state.js";
import { createMetrics } from "../api/http/metrics/metrics.js";
import { startHttpServer } from "../api/http/server.js";
import type { CoordinatorOptions } from "./options.js";
import { StreamWorkers, defaultWorkerCount } from "../fleet/workers/stream-workers.js";
import { allows } from "../state/features.js";
import { headlineOf } from "../api/status/headline.js";
import type { ObservedProblem } from "../members/health/tier-health.js";
import { observedProblemsOf, statusProblemsOf } from "../api/status/problems/problems.js";
import { headlineInputOf } from "../api/status/headline-input.js";
import { forwardToLeader } from "../api/rpc/forward-to-leader.js";
import { reloadEverywhere } from "../api/rpc/reload-everywhere.js";
import { withReadTimeout } from "../api/rpc/read-timeout.js";
import { MemberClients } from "../members/member-clients.js";
import { tierControl } from "../api/methods/tier-control.js";
import type { OwnIdentity } from "../members/identity.js";
import { assertIsMember } from "../members/identity.js";
import type { ControlLoops } from "./control-loops.js";
import type { ReportedProxies } from "../decide/loop/vote-receiver.js";
import { RequestWatch } from "../deliver/requests/request-watch.js";
import { removeMember } from "../members/remove-member.js";
import { drainStatusOf, drainWarnings } from "../api/views/drain-status.js";

/** The servers for agents, operators and monitoring: gRPC and HTTP. */
export type RunningServers = {
  readonly grpcAddress: string;
  /** Null if HTTP is off. */
  readonly httpAddress: string | null;
  /** The local control service, which does not forward to the leader. */
  readonly control: BoundService;
  readonly clients: MemberClients;
  /** Rate limits and the audit log, shared by all ports. */
  readonly rateLimiter: CallerRateLimiter;
  readonly notes: AuditNotes;
  /** The sync status of each load balancer's proxies, as this coordinator sees it. */
  readonly syncStatuses: () => readonly BalancerSyncStatus[];
  /** Likewise, with the local proxies of the other coordinators. */
  readonly balancers: () => readonly BalancerSyncStatus[];
  /** The web UI's status headline, as of log entry `afterIndex` or later. */
  readonly headline: (afterIndex: number) => string;
  /** The problems that only this coordinator can see. */
  readonly observedProblems: () => readonly ObservedProblem[];
};

export type ServerOptions = {
  readonly options: CoordinatorOptions;
  readonly opened: OpenedState;
  readonly loops: ControlLoops;
  readonly modules: CoordinatorModules;
  readonly peers: CoordinatorCore["peers"];
  /** Receives the advertised addresses once the servers listen. */
  readonly identity: OwnIdentity;
  /** Problems with configuration files. Key: coordinator ID. */
  readonly fileTroubles: () => ReadonlyMap<string, FileTrouble>;
  /** On the leader, the other coordinators' local proxies. Key: coordinator ID. */
  readonly localProxies: () => ReadonlyMap<string, ReportedProxies>;
};

/** Allowance for the fields of a message other than the configuration text. */
const MESSAGE_FRAME_BYTES = 64 * 1024;

/** Starts the modules, then the gRPC and HTTP servers. @throws ClusterduckError LISTEN_FAILED. */
export async function startServers(parts: ServerOptions, closers: Closers): Promise<RunningServers> {
  const { options, opened, loops, identity, modules } = parts;
  const { logger } = options;
  const { coordinator: config } = options.file.config;
  const { tls, log, replica, installationId, watch, clock } = opened;
  const clients = new MemberClients(
    (id) => log.status().members.find((member) => member.id === id)?.address ?? null,
    tls,
  );
  closers.own(clients);
  // With etcd, there are no Raft streams that would present a new certificate to the other coordinators.
  if (tls !== null && config.store !== null) {
    const others = () => log.status().members.flatMap(({ id }) => (id === config.id ? [] : [id]));
    closers.add(tls.onChange(() => void clients.presentCertificate(others())));
  }
  const tokenFiles = closers.own(new TokenFiles(config, options.clock, logger.child("access")));
  const sessions = new Sessions({ state: replica.state, installationId, clock, tokenFiles });
  const rateLimiter = new CallerRateLimiter(clock);
  const notes = closers.own(
    new AuditNotes({ replica, id: config.id, clock, logger: logger.child("access") }),
  );
  const credentialWatcher = closers.own(new CredentialWatcher({ replica, clock, tokenFiles }));
  /** What every port needs to authenticate, limit and audit its callers. */
  const guards = { replica, tls, clock, tokenFiles, sessions, rateLimiter, notes, credentialWatcher };
  const syncStatuses = (): readonly BalancerSyncStatus[] => {
    const { isLeader } = log.leadership();
    const viewer = { isLeader, coordinatorId: config.id, nowMs: clock.wallMs() };
    return withCommittedRecords(loops.delivery.balancers(), replica.state, viewer);
  };
  const secrets = new KnownSecrets(replica.state, options.env);
  closers.add(secrets.follow(replica, options.clock));
  const context = controlContext(parts, { secrets, sessions, modules }, syncStatuses);
  closers.own(
    new RequestWatch({
      replica,
      clock,
      isLeader: () => log.leadership().isLeader,
      balancers: () => context.balancers.balancers(),
      logger: logger.child("requests"),
    }),
  );
  const core = coreOf(parts, context);
  await modules.open(core, closers);
  const moduleMethods = modules.list.map(({ methods }) => methods?.(core));
  const control = reloadEverywhere(controlService(context, moduleMethods), { id: config.id, log, clients });
  const observedProblems = (): readonly ObservedProblem[] => observedProblemsOf(context);
  const forwarding = forwardToLeader(control, {
    observedProblems,
    log,
    clients,
    clock,
    watch,
    id: config.id,
    deduplicatesRequests: () => allows(replica.state, "requestIds"),
    closeRequest: async (requestId) => {
      await replica.propose({ type: "closeRequest" }, `coordinator:${config.id}`, requestId);
    },
  });
  const guardedControl = guardService(forwarding, { ...guards, secrets });
  const joinService = agentJoinService({ ...guards, ownAddress: () => identity.agentAddress });
  const grpcOptions = {
    logger: logger.child("grpc"),
    vouchFor: (certificate: CertificateSummary) => isJoinedAgent(replica.state, certificate, clock.wallMs()),
    // `duckctl config apply` must be able to send the largest valid file.
    messageBytesMax: CONFIG_LIMITS.fileBytes + MESSAGE_FRAME_BYTES,
  };
  const maxWorkers = (): number => config.streamWorkers ?? defaultWorkerCount(replica.state.agents.size);
  const streams =
    tls === null
      ? undefined
      : new StreamWorkers({ ...grpcOptions, tls, clock, maxWorkers, serve: loops.fleet.serve });
  closers.add(() => streams?.close());
  const server = await createGrpcServer({
    ...grpcOptions,
    listen: config.grpc,
    services: [loops.fleet.service, ...loops.envoys.services, guardedControl, joinService],
    tls,
    streams,
    hasSocket: true,
    isForFleet: true,
    readToken: tokenAuthenticator(guards),
    onSent: (who, bytes) => rateLimiter.chargeBytes(who, bytes),
  });
  closers.own(server);
  identity.agentAddress = advertisedAddress({
    listen: config.grpc,
    port: server.port,
    advertise: config.advertise,
    hostAddresses: localAddresses(),
  });
  const metrics = createMetrics(context);
  for (const module of modules.list) module.metrics?.(metrics.registry, core);
  const access = createHttpAuth({ ...guards, id: config.id });
  let httpAddress: string | null = null;
  if (config.http !== null) {
    const moduleRoutes = modules.list.flatMap(({ routes }) => routes ?? []);
    const httpOptions = { context, moduleRoutes, metrics, control: guardedControl, access, tokenFiles, tls };
    const http = closers.own(
      await startHttpServer(config.http, { ...httpOptions, publicTls: config.httpTls }),
    );
    httpAddress = http.address;
    identity.httpAddress = webUiAddress({
      listen: config.http,
      port: Number(/(?<=:)\d+$/.exec(httpAddress)?.[0]),
      publicName: http.publicName,
      agentAddress: identity.agentAddress,
    });
  }
  const audit: ControlAccess["audit"] = (caller, what, why) => notes.add({ ...usageNote(caller, what), why });
  for (const { serve } of modules.running) await serve?.({ control: guardedControl, audit }, closers);
  return {
    grpcAddress: server.address,
    httpAddress,
    control,
    clients,
    rateLimiter,
    notes,
    syncStatuses,
    balancers: () => context.balancers.balancers(),
    observedProblems,
    headline: cachedHeadline(context),
  };
}

/** Many triggers may request the headline concurrently, and computing it scans all nodes. */
const HEADLINE_CACHE_MS = 1_000;

function cachedHeadline(context: ControlContext): RunningServers["headline"] {
  let cached = { index: -1, atMs: 0, text: "" };
  return (afterIndex) => {
    const atMs = context.clock.monotonicMs();
    if (cached.index < afterIndex || atMs - cached.atMs > HEADLINE_CACHE_MS) {
      const text = headlineOf(headlineInputOf(context, statusProblemsOf(context)));
      cached = { index: context.replica.state.index, atMs, text };
    }
    return cached.text;
  };
}

function coreOf({ options, opened, loops, identity, modules, peers }: ServerOptions, api: ControlContext) {
  const { file, env, clock, logger } = options;
  const { log, replica, watch, clock: logClock } = opened;
  const { fleet, decisions } = loops;
  return {
    config: file.config.coordinator,
    env,
    identity,
    log,
    replica,
    fleet,
    decisions,
    api,
    watch,
    membership: {
      assertIsMember: (caller) => assertIsMember(log, caller),
      remove: (id, by) => removeMember({ log, replica }, id, by),
    },
    drains: {
      statusOf: (node) => drainStatusOf(node, api),
      warningsOf: (cluster, timeoutMs) => drainWarnings(cluster, timeoutMs, api),
    },
    peers,
    modules,
    clock,
    logClock,
    logger,
  } satisfies CoordinatorCore;
}

function controlContext(
  { options, opened, loops, identity, fileTroubles, localProxies }: ServerOptions,
  parts: Pick<ControlContext, "secrets" | "sessions" | "modules">,
  syncStatuses: () => readonly BalancerSyncStatus[],
): ControlContext {
  const { id } = options.file.config.coordinator;
  const boot = bootId();
  const { tls, log, replica, watch, clock } = opened;
  const { decisions, delivery } = loops;
  return {
    ...loops,
    ...parts,
    coordinatorId: id,
    version: VERSION,
    get address() {
      return identity.agentAddress;
    },
    startedAtMs: options.clock.monotonicMs(),
    clock,
    log,
    replica: withReadTimeout(replica, {
      clock: options.clock,
      hasLeader: () => log.leadership().leaderId !== null,
      noLeader: () => watch.noLeader(),
      isQuorumLost: () => watch.isQuorumLost(),
    }),
    knowledge: decisions,
    unconfirmedSinceMs: () => opened.gaps.unconfirmedSinceMs(),
    balancers: {
      reload: (name) => delivery.reload(name),
      balancers: () => withProxiesOfPeers(syncStatuses(), { id, boot }, localProxies(), clock.monotonicMs()),
    },
    renderedHistory: delivery.history,
    parseConfig: opened.parseConfig,
    extensions: options.file.config.agent.extensions,
    tls,
    fileTroubles,
    logTail: options.logger.tail,
    takeSnapshot: () => exportSnapshot(replica, log, { memberId: id, clock: options.clock }),
    sentinelAddress: () => identity.sentinelAddress,
    webUi: () => {
      const { http } = options.file.config.coordinator;
      return { httpAddress: identity.httpAddress, isHttps: http !== null && !isLoopbackHost(http.host) };
    },
    tier: watch,
    memberReadiness: opened.memberReadiness,
    tierControl: tierControl({ id, replica, log, tls, clock, agentAddress: () => identity.agentAddress }),
  };
}
