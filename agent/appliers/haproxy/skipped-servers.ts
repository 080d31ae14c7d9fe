/* Maintains the copies of backends in which HAProxy skips the servers that fail its own check. */
import { isCheckedBackend } from "../../../common/model/checked-backend.js";
import type { OwnedServer } from "../file/driver.js";
import { enableCommands } from "./runtime-commands.js";
import { serverKey } from "./runtime-state.js";
import type { RunningProxy, RunningServer } from "./runtime-state.js";

/** A new worker uses every server until its first check has failed, so the old worker's results are passed on. */
export class SkippedServers {
  #worker: string | null = null;
  #keys: readonly string[] = [];

  /**
   * Remembers what a worker skips. If it is a new one, returns the commands that make it skip what the last one did, and
   * check the servers that may return.
   */
  observe(running: RunningProxy, wanted: readonly OwnedServer[]): readonly string[] {
    const { worker, servers } = running;
    const [isNew, before] = [worker !== this.#worker, this.#keys];
    this.#worker = worker;
    this.#keys = [...servers].flatMap(([key, server]) => (isSkipped(server) ? key : []));
    if (!isNew) return [];
    const inherited = before.filter((key) => servers.get(key)?.isChecked && !servers.get(key)?.isDown);
    const unchecked = wanted.filter((each) => each.mayReturn && servers.get(serverKey(each))?.isDisabled);
    return [
      ...inherited.map((key) => `set server ${key} health down`),
      ...unchecked.flatMap((server) => enableCommands(server, running)),
    ];
  }
}

function isSkipped({ backend, isDown, isDisabled }: RunningServer): boolean {
  return isDown && !isDisabled && isCheckedBackend(backend);
}

/** Removes the rules that send traffic to a copy which `wanted` lacks, because its servers would never be updated. */
export function withoutStaleCopies(text: string, wanted: string): string {
  return text.replaceAll(/^[ \t]*use_backend (\S+) .*\n/gm, (line, backend: string) =>
    isCheckedBackend(backend) && !wanted.includes(`\nbackend ${backend}\n`) ? "" : line,
  );
}
