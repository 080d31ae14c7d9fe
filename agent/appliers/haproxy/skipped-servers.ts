/* Maintains the copies of backends in which HAProxy skips the servers that fail its own check. */
import { isCheckedBackend } from "../../../common/model/checked-backend.js";
import type { RunningProxy, RunningServer } from "./runtime-state.js";

/** A new worker uses every server until its first check has failed, so the old worker's results are passed on. */
export class SkippedServers {
  #worker: string | null = null;
  #keys: readonly string[] = [];

  /** Remembers what a worker skips. If it is a new one, returns the commands that make it skip what the last one did. */
  observe({ worker, servers }: RunningProxy): readonly string[] {
    const inherited =
      worker === this.#worker ? [] : this.#keys.filter((key) => servers.get(key)?.isDown === false);
    this.#worker = worker;
    this.#keys = [...servers].flatMap(([key, server]) => (isSkipped(server) ? key : []));
    return inherited.flatMap((key) => (servers.get(key)?.isChecked ? `set server ${key} health down` : []));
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
