// Fields that several event types share.
const BY = { by: "" };
const AGENT = { agent: "", host: "" };
const MEMBER = { coordinator: "", raftAddress: "" };
const AFFECTED_NODES = { addrs: "the first 10 affected nodes", nodes: "the number of affected nodes" };
const DELIVERY = { balancer: "", target: "the proxy", wantedGeneration: "the desired hash" };
const FAILOVER = {
  id: "",
  kind: "`failover`, `switchover`, `resumed`, `adopted` or `initial`",
  from: "the previous primary, or null",
};

/**
 * All event types: when each is emitted, and the fields of its `data` besides `message`, `cluster` and `addr`.
 * A field whose name says enough has an empty description. docs/reference/events.md is generated from this table.
 * Never rename a type: users' programs depend on them.
 */
export const EVENTS = {
  state: {
    when: "A node's state, role or IP address changed, or its failure became conclusive or inconclusive",
    data: {
      from: "the previous state",
      to: "`healthy`, `degraded`, `down` or `unknown`",
      cause: "what the health checks found",
      isConclusive: "true if the evidence is proof, not just a timeout",
      role: "`primary` or `replica`, if the service has roles",
    },
  },
  active: {
    when: "The set of nodes in rotation changed",
    data: {
      active: "addresses now in rotation",
      joined: "addresses that entered rotation",
      left: "addresses that left rotation",
    },
  },
  nodes: {
    when: "Nodes were added or removed, their attributes changed, or an agent declared a node in an unknown cluster",
    data: {
      added: "addresses",
      removed: "addresses",
      changed: "addresses",
      ...BY,
      agent: "the declaring agent",
    },
  },
  overlay: {
    when: "A node's override (disabled, drain, maintenance or spare) was set or removed, or it expired",
    data: { overlay: "the override, with its `kind`, or null", before: "the previous override", ...BY },
  },
  spares: {
    when: "The number of healthy spares fell below `min_spare_nodes`, or recovered",
    data: { missing: "how many spares are missing", wanted: "`min_spare_nodes`" },
  },
  pool: {
    when: "A server in a pool changed its phase",
    data: {
      server: "",
      agent: "",
      phase: "`starting`, `serving`, `missing`, `stopping`, `stopped` or `failed`",
    },
  },
  requests: {
    when: "A node or a whole cluster began or ceased to fail clients' requests",
    data: {
      phase: "`reported`, `ejected`, `trial`, `down`, `shared` or `resolved`",
      requests: "the requests that were counted",
      failed: "how many of them failed",
    },
  },
  panic: {
    when: "A cluster entered or left panic mode",
    data: { isPanic: "true if panic mode is on", bad: "nodes that are down", total: "nodes that count" },
  },
  incident: {
    when: "An incident was opened, updated, escalated, acknowledged or resolved",
    data: { id: "", phase: "`opened`, `worse`, `unacknowledged`, `acknowledged` or `over`" },
  },
  config: {
    when: "A configuration was applied",
    data: {
      revision: "",
      replaced: "the previous revision",
      source: "`file` or `api`",
      ...BY,
      reason: "",
      added: "cluster names",
      removed: "cluster names",
      changed: "cluster names",
    },
  },
  "agent.found": {
    when: "An agent connected, reconnected or restarted",
    data: { ...AGENT, zone: "", version: "", bootId: "changes with every start" },
  },
  "agent.lost": {
    when: "An agent disconnected. Its nodes keep their states",
    data: { ...AGENT, zone: "", cause: "" },
  },
  "agent.removed": {
    when: "A disconnected agent was removed, with the nodes it declared",
    data: { ...AGENT, nodes: "each `CLUSTER/ADDRESS`", ...BY },
  },
  "agent.drained": {
    when: "A host drain started",
    data: { ...AGENT, nodes: "each drained `CLUSTER/ADDRESS`", reason: "", ...BY },
  },
  "agent.undrained": {
    when: "A host drain ended",
    data: { ...AGENT, nodes: "each enabled `CLUSTER/ADDRESS`", by: "who ended it; `leader` if it expired" },
  },
  leader: {
    when: "A coordinator won a leader election",
    data: {
      coordinator: "",
      since: "the time of the election",
      before: "the previous leader",
      reason: "why the leader changed, if known",
    },
  },
  majority: {
    when: "The coordinators regained their quorum. No decisions were made without it",
    data: {
      from: "when quorum was lost",
      until: "when it returned",
      missing: "the unavailable coordinators, with times",
    },
  },
  "coordinator.added": {
    when: "A coordinator joined",
    data: { ...MEMBER, version: "", ...BY },
  },
  "coordinator.removed": {
    when: "A coordinator was removed",
    data: { ...MEMBER, ...BY },
  },
  "coordinator.lost": {
    when: "A coordinator has been unavailable for 10 seconds while the others have a quorum",
    data: {
      coordinator: "",
      since: "when it was last seen",
      cause: "the problem it reports, if any",
    },
  },
  "coordinator.found": {
    when: "A coordinator is available again",
    data: { coordinator: "", since: "when it became unavailable" },
  },
  "certificate.ending": {
    when: "A coordinator, agent or CA certificate expires within 30 days, or within a third of its lifetime if that is shorter. For a coordinator that renews its own, it means that the renewal fails",
    data: { certificate: "its owner", endsAt: "the expiry time" },
  },
  "certificate.renewed": {
    when: "An expiring certificate was replaced",
    data: { certificate: "its owner", endsAt: "the old certificate's expiry time" },
  },
  "node_certificate.expiring": {
    when: "The TLS certificate of one or more nodes expires within a health check's `certificate_expiry_days`",
    data: { ...AFFECTED_NODES, endsAt: "the earliest expiry time" },
  },
  "node_certificate.resolved": {
    when: "The expiring certificates were replaced, or are no longer checked",
    data: { ...AFFECTED_NODES, endsAt: "the old expiry time" },
  },
  "access.created": {
    when: "An access token was created",
    data: { token: "its ID", role: "`viewer`, `operator` or `admin`", ...BY },
  },
  "access.revoked": {
    when: "An access token was revoked",
    data: { token: "its ID", ...BY },
  },
  "token.created": {
    when: "A join token was created",
    data: { token: "its ID", coordinator: "the coordinator it admits; empty for agents", ...BY },
  },
  "token.revoked": {
    when: "A join token was revoked",
    data: { token: "its ID", coordinator: "the coordinator it admitted; empty for agents", ...BY },
  },
  restart: {
    when: "A rolling restart started or changed its status",
    data: {
      id: "",
      status: "`running`, `paused`, `stopped`, `cancelling`, `cancelled` or `completed`",
      command: "the name of the agents' command",
      problem: "why it stopped",
      ...BY,
    },
  },
  "restart.node": {
    when: "A node in a rolling restart changed its phase",
    data: {
      id: "",
      phase: "`pending`, `draining`, `restarting`, `recovering`, `done`, `failed` or `skipped`",
    },
  },
  "run.finished": {
    when: "A trigger run succeeded, or its last attempt failed",
    data: {
      run: "",
      trigger: "",
      outcome: "`succeeded` or `failed`",
      exitCode: "the last command's exit code, or null",
      signal: "the signal that killed it, or null",
      attempts: "",
      host: "`agent ID` or `coordinator ID`, with `run_on`",
    },
  },
  "delivery.converged": {
    when: "A proxy is in sync",
    data: {
      balancer: "",
      target: "the ID of the proxy's agent or of an Envoy, or `local`",
      wantedGeneration: "the hash of the desired configuration",
      appliedGeneration: "the hash of the running configuration",
    },
  },
  "delivery.failed": {
    when: "A proxy failed to apply its configuration, or is not connected to any coordinator",
    data: { ...DELIVERY, appliedGeneration: "the running hash", error: "" },
  },
  "delivery.late": {
    when: "A proxy has not confirmed a change for 10 seconds. `delivery.converged` follows when it does",
    data: { ...DELIVERY, appliedGeneration: "the last known hash" },
  },
  rollout: {
    when: "A rollout of load balancer settings advanced or was rolled back",
    data: {
      balancer: "",
      revision: "",
      kind: "`canary`, `everywhere`, `settled` or `returned` (rolled back)",
      proxy: "the affected proxy; null for all",
      reason: "the cause of a rollback; empty if requested",
    },
  },
  "failover.started": {
    when: "A change of a Redis primary started",
    data: {
      ...FAILOVER,
      to: "the node being promoted",
      reason: "",
      by: "",
    },
  },
  failover: {
    when: "A change of a Redis primary completed or was aborted. The event is sent again, without `isDone`, when lost writes or a backup become known",
    data: {
      ...FAILOVER,
      to: "the new primary",
      reason: "",
      isDone: "false if it was aborted",
      note: "details, such as why it was aborted",
      pauseMs: "how long writes were unavailable; null if unknown",
      run: "identifies the new primary's process",
      lostBytes: "replication bytes that never reached the new primary",
      backup:
        "a saved dataset: `addr`, `agent` or `coordinator`, `datasetId`, `path`, `keys`, `bytes` and `atMs`",
    },
  },
  "fence.started": {
    when: "An agent reported that a Redis primary was fenced. If no coordinator was reachable, the event is later than the fence",
    data: {
      id: "",
      reason: "`expired` (the lease), `replaced`, `restarted` or `external` (by the leader or an operator)",
      since: "when the fence began",
      isPrimary: "false if the server was already replaced, so the fence is no downtime",
    },
  },
  "fence.ended": {
    when: "A cluster whose primary was fenced accepts writes again",
    data: {
      id: "",
      reason: "as in `fence.started`",
      since: "when the fence began",
      durationMs: "the time until writes resumed",
      primary: "the node that accepts writes",
    },
  },
} as const satisfies Record<string, { when: string; data: Record<string, string> }>;

export type EventType = keyof typeof EVENTS;

/** The `data` fields that an event of this type may have. */
export type EventData<Type extends EventType> = {
  readonly [Field in keyof (typeof EVENTS)[Type]["data"]]?: unknown;
};

export const EVENT_TYPES: readonly string[] = Object.keys(EVENTS);
