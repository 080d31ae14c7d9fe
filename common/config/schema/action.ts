import type { TlsOption } from "../checks/common-options.js";
import type { NotifyAction } from "./notify.js";
import type { ModuleConfig } from "./proxy-target.js";

/** A trigger's reference to a command. Only the agent's own configuration defines what it executes. */
export type AgentCommand = {
  /** The key in `agent.commands`. */
  readonly name: string;
  readonly retries: number;
};

/** One step of a trigger. Each type is implemented in `triggers/actions/`. */
export type ActionConfig = ShellAction | ModuleAction | WebhookAction | NotifyAction;

/** Settings of the actions that run as a child process. */
type ActionProcess = {
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  /** Pass the coordinator's environment to the process. */
  readonly inheritEnv: boolean;
  readonly timeoutMs: number;
  /** User name or UID to run as. Null for the coordinator's user. */
  readonly user: string | null;
  readonly retries: number;
};

export type WebhookAction = {
  readonly type: "webhook";
  readonly url: string;
  /** Signing secrets, newest first; each adds a signature. Empty if unsigned or if `secretFile` has them. */
  readonly secrets: readonly string[];
  /** Absolute path of a file with the signing secrets. It must exist on every coordinator. */
  readonly secretFile: string | null;
  /** Sent in addition to the standard headers. */
  readonly headers: Readonly<Record<string, string>>;
  readonly tls?: TlsOption;
  readonly timeoutMs: number;
  readonly retries: number;
};

export type ShellAction = ActionProcess & {
  readonly type: "shell";
  readonly commands: readonly string[];
  /** For an agent's command, the YAML key that sets `timeoutMs`, used in messages. Never stored. */
  readonly timeoutSetting?: string;
};

/** Runs a JavaScript module, which must exist on every coordinator. */
export type ModuleAction = ActionProcess & ModuleConfig & { readonly type: "module" };
