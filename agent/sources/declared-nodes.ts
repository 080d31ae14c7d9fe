import type { AgentConfig } from "../../common/config/schema/agent.js";
import { nodeKey } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import { HostServers } from "../servers/host-servers.js";
import { reportProcesses } from "../servers/process-report.js";
import type { AgentStatus } from "../status.js";
import type { CoordinatorStreams } from "../stream/coordinators.js";
import { buildDeclaration, isSameDeclaration, isSameExceptStops } from "./declaration.js";
import type { NodeDeclaration } from "./declaration.js";
import { NodeSources } from "./node-sources.js";
import type { NodeSourcesOptions } from "./node-sources.js";

type DeclaredNodesOptions = Pick<NodeSourcesOptions, "clock" | "logger" | "watchSource"> & {
  readonly config: () => AgentConfig;
  readonly assigned: () => readonly ScheduledNode[];
  readonly coordinators: Pick<CoordinatorStreams, "streams" | "report">;
};

/** Declares this host's nodes to the coordinators: those in `agent.nodes`, supervised servers, and those of sources. */
export class AgentDeclaredNodes {
  current: NodeDeclaration;
  readonly #options: DeclaredNodesOptions;
  readonly #servers: HostServers;
  readonly #sources: NodeSources;

  constructor(options: DeclaredNodesOptions) {
    const { config, clock, logger, watchSource } = options;
    const base = { clock, stateDir: config().stateDir, onChange: () => this.#update() };
    this.#options = options;
    this.#servers = new HostServers({ ...base, logger: logger.child("servers"), onReports: this.#forward });
    this.#sources = new NodeSources(config().sources, {
      ...base,
      logger: logger.child("sources"),
      coordinators: () => config().coordinators,
      watchSource,
    });
    this.current = this.#build();
  }

  /** Applies the current configuration. The first call starts the sources. */
  configure(): void {
    this.#sources.configure(this.#options.config().sources);
    this.#update();
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    await Promise.all([
      this.#servers.run(signal),
      reportProcesses(() => this.current.nodes, this.#forward, { clock, signal }),
    ]);
  }

  close(): Promise<void> {
    return this.#sources.close();
  }

  isStopped(key: string): boolean {
    return this.current.nodes.some((node) => node.isStopped === true && nodeKey(node) === key);
  }

  status(): Pick<AgentStatus, "servers" | "sources" | "sourceProblems"> {
    return {
      servers: this.#servers.all().map(({ name, cluster, addr, phase }) => {
        const isRegistered = this.#options
          .assigned()
          .some(({ node }) => nodeKey(node) === nodeKey({ cluster, addr }));
        return { name, cluster, addr, phase, isRegistered };
      }),
      sources: this.#sources.listings.map(({ name, nodes }) => ({ name, nodes: nodes?.length ?? 0 })),
      sourceProblems: this.current.problems.flatMap(({ message, hint, needsOtherHosts }) =>
        needsOtherHosts === true ? [] : { message, hint },
      ),
    };
  }

  #build(): NodeDeclaration {
    const { nodes, commands } = this.#options.config();
    return buildDeclaration([...nodes, ...this.#servers.nodes(commands)], this.#sources.listings);
  }

  #update(): void {
    const before = this.current;
    this.current = this.#build();
    if (isSameDeclaration(before, this.current)) return;
    const isOnlyStops = isSameExceptStops(before, this.current);
    for (const stream of this.#options.coordinators.streams()) stream.redeclare(isOnlyStops);
  }

  /** Forwards reports only for nodes without health checks: a check is more informative, and also detects an exit. */
  readonly #forward = (reports: readonly ObservationReport[]): void => {
    const unchecked = new Set(
      this.#options.assigned().flatMap(({ node, checks }) => (checks.length === 0 ? nodeKey(node) : [])),
    );
    const forwarded = reports.filter(({ node }) => unchecked.has(nodeKey(node)));
    if (forwarded.length > 0) this.#options.coordinators.report(forwarded);
  };
}
