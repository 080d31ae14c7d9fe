/** The configuration that the operator wants. `config apply` sends all of it. */
import type { Operation } from "./lab.js";
import type { Host } from "./schedule.js";

export class Intent {
  name = "cache";
  /** Starts at the default. */
  busyTimeoutMs = 30_000;
  servers: readonly Host[];

  constructor(servers: readonly Host[]) {
    this.servers = servers;
  }

  /** Call it before each attempt, because a command that fails may still have taken effect. */
  update(operation: Operation): void {
    if (operation.kind === "rename") this.name = "orders";
    if (operation.kind === "reconfigure") this.busyTimeoutMs = 25_000;
    if (operation.kind === "remove") this.servers = this.servers.filter((host) => host !== operation.host);
    if (operation.kind === "add") this.servers = [...new Set([...this.servers, operation.host])].sort();
  }
}
