/**
 * Everything that the tier tells of, by type: when, and what the event's `data` hold besides `message`, `cluster` and
 * `addr`. The reference page is this text. A type stays what it is: people's programs go by it.
 */
export const EVENTS = {
  state: {
    when: "A node became healthy, degraded, down or unknown; or the same is now certain, of another role, or elsewhere",
    data: {
      from: "the state before",
      to: "the state now",
      cause: "what was seen, in words",
      isConclusive: "whether that is proof, and not only silence",
      role: "`primary` or `replica`, where its service knows one",
    },
  },
  active: {
    when: "The set of nodes in rotation has changed",
    data: { active: "all of them now", joined: "those that came", left: "those that went" },
  },
  nodes: {
    when: "Nodes were added, removed or got other attributes; or an agent declares one in a cluster that is not configured",
    data: {
      added: "addresses",
      removed: "addresses",
      changed: "addresses",
      by: "who did it",
      agent: "the agent that declares it",
    },
  },
  overlay: {
    when: "Somebody disabled, drained or enabled a node, or put it into the reserve; or the time for that is over",
    data: {
      overlay: "what is on the node now, with its `kind`; null: nothing",
      before: "the same as it was",
      by: "who did it",
    },
  },
  spares: {
    when: "A cluster has fewer healthy spares than `min_spare_nodes`, or enough again",
    data: { missing: "how many it lacks", wanted: "`min_spare_nodes`" },
  },
  pool: {
    when: "An agent is to start or stop a server, so that a cluster has as many nodes as it wants; or it has done so, or could not",
    data: {
      server: "its id",
      agent: "the agent that runs it",
      phase: "`starting`, `serving`, `missing`, `stopping`, `stopped` or `failed`",
    },
  },
  panic: {
    when: "So many of a cluster's nodes are down that those not certainly dead stay in rotation; or no longer",
    data: { isPanic: "whether that is so now", bad: "nodes that are down", total: "nodes" },
  },
  incident: {
    when: "Something broke that people are told of, got worse, was acknowledged, or is over",
    data: { id: "the incident's id", phase: "what became of it" },
  },
  config: {
    when: "A configuration was taken",
    data: {
      revision: "its revision",
      replaced: "the one before",
      source: "`file` or `api`",
      by: "who applied it",
      reason: "why, if that was said",
      added: "clusters",
      removed: "clusters",
      changed: "clusters",
    },
  },
  "agent.found": {
    when: "An agent is new, is back, or has been restarted",
    data: {
      agent: "its id",
      host: "its host",
      zone: "its zone",
      version: "its version",
      bootId: "another one after each start",
    },
  },
  "agent.lost": {
    when: "An agent is not heard any more; its nodes keep their states",
    data: { agent: "its id", host: "its host", zone: "its zone", cause: "why, in words" },
  },
  "agent.removed": {
    when: "A lost agent was forgotten, with the nodes that it had declared",
    data: { agent: "its id", host: "its host", nodes: "`CLUSTER/ADDRESS` of each", by: "who did it" },
  },
  "agent.drained": {
    when: "An agent's host is emptied before maintenance",
    data: {
      agent: "its id",
      host: "its host",
      nodes: "`CLUSTER/ADDRESS` of each that is taken",
      reason: "why, if that was said",
      by: "who did it",
    },
  },
  "agent.undrained": {
    when: "The host serves again",
    data: {
      agent: "its id",
      host: "its host",
      nodes: "`CLUSTER/ADDRESS` of each that is given back",
      by: "who did it, or `leader` where its time was over",
    },
  },
  leader: {
    when: "Another coordinator leads, or the same one again",
    data: {
      coordinator: "its id",
      since: "from when on",
      before: "who led before it",
      reason: "why that one does no more, if known",
    },
  },
  majority: {
    when: "For a while no majority of the coordinators was there, and nothing was decided; told once that is over",
    data: {
      from: "when it was lost",
      until: "when it was back",
      missing: "who was not there, from when to when",
    },
  },
  "coordinator.added": {
    when: "A coordinator became a member of the tier",
    data: {
      coordinator: "its id",
      raftAddress: "where the others reach it",
      version: "its version",
      by: "who let it in",
    },
  },
  "coordinator.removed": {
    when: "A coordinator is no member any more",
    data: { coordinator: "its id", raftAddress: "where the others reached it", by: "who did it" },
  },
  "coordinator.lost": {
    when: "A coordinator takes no part for ten seconds, while the others go on",
    data: {
      coordinator: "its id",
      since: "when it was last heard",
      cause: "what it says itself, if it does",
    },
  },
  "coordinator.found": {
    when: "It takes part again",
    data: { coordinator: "its id", since: "from when on it was missing" },
  },
  "certificate.ending": {
    when: "The certificate of a coordinator, an agent, or the tier's authority ends within 30 days, or within a third of its lifetime",
    data: { certificate: "whose it is", endsAt: "when it ends" },
  },
  "certificate.renewed": {
    when: "Another one has taken its place",
    data: { certificate: "whose it is", endsAt: "when the old one ends" },
  },
  "access.created": {
    when: "Somebody made an access token",
    data: {
      token: "its id, no secret",
      role: "`viewer`, `operator` or `admin`",
      by: "who made it",
    },
  },
  "access.revoked": {
    when: "An access token lets nobody in any more",
    data: { token: "its id", by: "who did it" },
  },
  "token.created": {
    when: "Somebody made a token with which a coordinator can join, or agents can",
    data: {
      token: "its id, no secret",
      coordinator: "who may join with it; empty: agents",
      by: "who made it",
    },
  },
  "token.revoked": {
    when: "Such a token works no more",
    data: { token: "its id", coordinator: "who could join with it; empty: agents", by: "who did it" },
  },
  "run.finished": {
    when: "A trigger's run is over, for good: it succeeded, or its last attempt failed",
    data: {
      run: "its id",
      trigger: "the trigger",
      outcome: "`succeeded` or `failed`",
      exitCode: "of its last command; null: there is none",
      signal: "what ended that command; null: nothing did",
      attempts: "how often it was tried",
      host: "where the trigger runs on several hosts: `agent ID` or `coordinator ID`",
    },
  },
  "delivery.converged": {
    when: "A proxy runs what it should",
    data: {
      balancer: "the balancer",
      target: "the agent beside the proxy, `local`, or an Envoy's id",
      wantedGeneration: "hash of what it should run",
      appliedGeneration: "hash of what it runs",
    },
  },
  "delivery.failed": {
    when: "A proxy did not take its configuration, or is connected to no coordinator",
    data: {
      balancer: "the balancer",
      target: "as in `delivery.converged`",
      wantedGeneration: "hash of what it should run",
      appliedGeneration: "hash of what it runs",
      error: "why, in words",
    },
  },
  "delivery.late": {
    when: "A proxy has not said for ten seconds what became of its order; `delivery.converged` tells when it has caught up",
    data: {
      balancer: "the balancer",
      target: "as in `delivery.converged`",
      wantedGeneration: "hash of what it should run",
      appliedGeneration: "hash of what it was last known to run",
    },
  },
  rollout: {
    when: "Changed settings of a balancer go on to more of its proxies, have proven well, or are taken back",
    data: {
      balancer: "the balancer",
      revision: "of the configuration that changed them",
      kind: "`canary`, `everywhere`, `settled` or `returned`",
      proxy: "the only one that this is about; null: all",
      reason: "why they are taken back; empty: somebody asked for it",
    },
  },
  "failover.started": {
    when: "A change of a Redis cluster's primary has begun",
    data: {
      id: "of the failover",
      kind: "`failover`, `switchover`, `resumed`, `adopted` or `initial`",
      from: "the previous primary; null: none is known",
      to: "the node that is being promoted",
      reason: "why the primary is changed; empty: no reason was recorded",
      by: "who requested the change",
    },
  },
  failover: {
    when: "A change of a Redis cluster's primary has completed or was aborted. The event is sent again, without `isDone`, when lost writes or a backup become known",
    data: {
      id: "of the failover",
      kind: "`failover`, `switchover`, `resumed`, `adopted` or `initial`",
      from: "the previous primary; null: none is known",
      to: "the new primary",
      reason: "why the primary was changed; empty: no reason was recorded",
      isDone: "true: the change completed; false: it was aborted",
      note: "further information, such as why it was aborted",
      pauseMs: "how long writes were unavailable, in milliseconds; null: unknown",
      run: "identifies the process of the new primary",
      lostBytes: "bytes of the replication stream that never reached the new primary",
      backup: "a dataset that was saved: `addr`, `coordinator`, `path`, `keys`, `bytes` and `atMs`",
    },
  },
} as const satisfies Readonly<
  Record<string, { readonly when: string; readonly data: Readonly<Record<string, string>> }>
>;

export type EventType = keyof typeof EVENTS;

/** What an event of a type may tell besides its message. */
export type EventData<Type extends EventType> = {
  readonly [Field in keyof (typeof EVENTS)[Type]["data"]]?: unknown;
};

export const EVENT_TYPES: readonly string[] = Object.keys(EVENTS);
