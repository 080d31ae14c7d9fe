/** The stored records of rolling restarts. The rules in ../model.ts apply. */
import type { NodeAttributes, NodeState, Overlay } from "../../../common/model/node.js";

/** What an operator requests for a rolling restart. */
export type RestartSettings = {
  readonly cluster: string;
  /** The name of an entry in `agent.commands`. */
  readonly command: string;
  readonly parallel: number;
  /** How long a node may take to become healthy, and how long the restart may be blocked. */
  readonly healthTimeoutMs: number;
  /** How long open connections may take to finish. */
  readonly drainTimeoutMs: number;
  readonly reason: string;
};

/** A rolling restart. A cluster has at most one that has not ended. */
export type RestartRecord = RestartSettings & {
  /** The index of the entry that started it. */
  readonly id: string;
  readonly by: string;
  readonly startedAtMs: number;
  readonly endedAtMs: number | null;
  /** Only `running` begins further nodes. A command that has started is followed up in every status. */
  readonly status: "running" | "paused" | "stopped" | "cancelling" | "cancelled" | "completed";
  /** Why it stopped. Empty otherwise. */
  readonly problem: string;
  /** The cluster had Redis replicas at the start. Current roles cannot tell, because a replica may restart as a primary. */
  readonly isReplicated: boolean;
  readonly nodes: readonly RestartNode[];
};

export type RestartNode = {
  readonly addr: string;
  /** The address at the start, if the node has moved since. */
  readonly formerAddr?: string;
  /** The agent that runs the command. Empty if the node had no local agent at the start. */
  readonly agent: string;
  /** An agent declares the node, so it may disappear and return while it restarts. */
  readonly isDeclared: boolean;
  /** The node's `instance` attribute, which identifies it at another address. */
  readonly instance?: string;
  readonly phase: "pending" | "draining" | "restarting" | "recovering" | "done" | "failed" | "skipped";
  /** The timestamp and index of the entry that set the phase. In `restarting`, they identify the command's run. */
  readonly sinceMs: number;
  readonly index: number;
  /** Why the node failed or was skipped, or a remark on its drain. May be empty. */
  readonly note: string;
  /** While in progress: the node's state before the drain, which is the last one that `state` triggers reported. */
  readonly stateBefore?: NodeState;
  /** The override of a spare, which it gets back afterwards. */
  readonly spare?: Overlay;
  /** In `restarting`. Concurrent commands have different slots, because an agent runs one command per slot. */
  readonly run?: { readonly slot: number; readonly attributes: NodeAttributes };
  /** In `recovering` and `failed`. `error` is empty if the command succeeded. */
  readonly outcome?: { readonly error: string; readonly outputTail: string };
};

export type RestartStep =
  | { readonly kind: "drain"; readonly agent: string }
  /** Commits the start of the command before the agent gets the order, so that it runs only once. */
  | { readonly kind: "run"; readonly note: string }
  | { readonly kind: "ran"; readonly error: string; readonly outputTail: string }
  /** `ifHealthy` is set once all coordinators know it. */
  | { readonly kind: "finish"; readonly ifHealthy?: boolean }
  /** Returns a draining node to rotation. It gets another turn. */
  | { readonly kind: "requeue" }
  | { readonly kind: "skip"; readonly note: string }
  | { readonly kind: "fail"; readonly note: string }
  /** Stops the restart because the node cannot take its turn. */
  | { readonly kind: "stop"; readonly note: string };

export type StartRestartCommand = {
  readonly type: "startRestart";
  readonly settings: RestartSettings;
  readonly isReplicated: boolean;
  readonly nodes: readonly Pick<RestartNode, "addr" | "agent" | "isDeclared" | "instance">[];
};

export const RESTART_ACTIONS = ["pause", "resume", "cancel"] as const;
