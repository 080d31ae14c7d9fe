import { readdir } from "node:fs/promises";
import { join } from "node:path";
import * as z from "zod";
import type { ProxyType } from "../../../common/config/proxies/proxy-rules.js";
import { hasCode } from "../../../common/errors.js";
import { replaceFile } from "../../../common/tls/files.js";
import { parseStateFile } from "./applier-state.js";
import { readOrNull } from "./disk/replace-file.js";

const withToken = z.looseObject({ fencing: z.object({}) });

/**
 * Makes the appliers of one kind accept updates from another installation, whose log has unrelated terms and indexes.
 * The rest of their state describes this host's files, and stays. No applier may be running.
 */
export async function resetFencingTokens(stateDir: string, kind: ProxyType): Promise<void> {
  const names = await readdir(join(stateDir, kind)).catch((thrown: unknown) => {
    if (hasCode(thrown, "ENOENT")) return [];
    throw thrown;
  });
  for (const name of names.filter((each) => each.endsWith(".json"))) {
    const file = join(stateDir, kind, name);
    const state = parseStateFile(withToken, (await readOrNull(file)) ?? "");
    if (state !== null)
      await replaceFile(file, JSON.stringify({ ...state, fencing: { term: 0, index: 0 } }), 0o600);
  }
}
