/** State that exists only in the coordinators' log, so that no restart can restore it from a configuration file. */

type Duckctl = (...args: readonly string[]) => Promise<string>;

export async function createOperatorState(duckctl: Duckctl): Promise<void> {
  await duckctl("nodes", "add", "static", "127.0.0.1:2");
  await duckctl("nodes", "drain", "static", "127.0.0.1:1", "--reason", "disk replacement");
  await duckctl("access", "create", "dashboard");
}

export async function readOperatorState(duckctl: Duckctl): Promise<unknown> {
  const fields = async (names: readonly string[], ...args: readonly string[]) => {
    const rows = JSON.parse(await duckctl(...args, "-o", "json")) as readonly Record<string, unknown>[];
    return rows.map((row) => names.map((name) => row[name]));
  };
  return {
    config: await duckctl("config", "show"),
    history: await fields(["revision", "at", "by"], "config", "history"),
    tokens: await fields(["id", "name", "state", "madeAt"], "access", "list"),
    nodes: await fields(["addr", "source", "overlay", "overlayReason", "since"], "nodes", "list", "static"),
  };
}
