import { nodeKey } from "../common/model/node.js";
import type { Schedule } from "./checks/schedule.js";
import type { AgentDeps } from "./dependencies.js";
import { buildHello } from "./identity.js";
import type { HelloFields } from "./stream/stream-session.js";
import type { AgentCore } from "./module.js";
import type { AgentModuleRunner } from "./module-runner.js";
import type { LocalProxies } from "./proxies/local-proxies.js";
import { localVerdictOf } from "./proxies/local-verdict.js";
import type { LocalVerdict } from "./proxies/local-verdict.js";
import type { AgentDeclaredNodes } from "./sources/declared-nodes.js";
import type { AgentStatus } from "./status.js";
import type { StreamHandlers } from "./stream/stream.js";

type ReportedParts = {
  readonly core: AgentCore;
  readonly schedule: Schedule;
  readonly proxies: LocalProxies;
  readonly declared: AgentDeclaredNodes;
  readonly modules: AgentModuleRunner;
  readonly fileTrouble: AgentDeps["fileTrouble"];
};

/** What the agent reports about itself: to coordinators, to the operator and to HAProxy. It changes nothing. */
export class AgentSelfReport {
  readonly #parts: ReportedParts;

  constructor(parts: ReportedParts) {
    this.#parts = parts;
  }

  hello(): HelloFields {
    const { core, proxies, declared } = this.#parts;
    const { clusterId, addresses } = core.state();
    return buildHello(
      core.identity,
      core.config(),
      proxies.dispatcher.states(),
      clusterId,
      addresses,
      declared.current,
    );
  }

  heartbeat(): ReturnType<StreamHandlers["heartbeat"]> {
    const { schedule, proxies, fileTrouble } = this.#parts;
    const { checks, latenessP99Ms } = schedule.stats();
    return {
      checks,
      latenessP99Ms,
      selfDoubt: schedule.selfDoubt(),
      fileTrouble: fileTrouble?.() ?? null,
      proxies: proxies.health,
    };
  }

  status(): AgentStatus {
    const { core, schedule, proxies, declared, modules } = this.#parts;
    const { id, bootId, version } = core.identity;
    const checks = schedule.stats();
    const fileTrouble = this.#parts.fileTrouble?.() ?? null;
    return {
      id,
      bootId,
      version,
      clusterId: core.state().clusterId,
      uptimeMs: core.clock.monotonicMs() - core.startedMs,
      streams: core.coordinators.streams().map((stream) => stream.status()),
      members: core.coordinators.memberIds,
      nodes: core.state().nodes.length,
      checks: { ...checks, tainted: checks.stalls },
      selfDoubt: schedule.selfDoubt(),
      proxies: proxies.dispatcher.states(),
      ...declared.status(),
      ...modules.status(),
      ...(fileTrouble && { fileProblem: { message: fileTrouble.message, hint: fileTrouble.hint } }),
    };
  }

  /** The response to HAProxy's agent check for a node. */
  localVerdict(key: string): LocalVerdict {
    const { core, schedule, declared } = this.#parts;
    return localVerdictOf({
      node: core.findNode(key),
      isStopped: declared.isStopped(key),
      reports: schedule.latest().filter(({ node }) => nodeKey(node) === key),
      hasLeader: core.coordinators.hasLeader,
      selfDoubt: schedule.selfDoubt(),
      nowMs: core.clock.monotonicMs(),
    });
  }
}
