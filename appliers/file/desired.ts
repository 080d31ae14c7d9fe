import { createHash } from "node:crypto";

import type { Bundle } from "../applier.js";
import { PROXY_RULES } from "../../common/config/proxy-kinds.js";
import { textOf } from "../../common/model/file-texts.js";
import { generationOf } from "../../common/model/generation.js";
import type { ConfigurationFacts, ProxyDriver } from "./driver.js";
import { encodeFile } from "./file-bytes.js";
import { readBundleBlocks, replaceBlocks } from "./marker-block.js";
import type { ApplierMemory } from "./memory.js";

/** The file that a bundle asks for. */
export type Desired =
  | {
      readonly kind: "composed";
      readonly text: string;
      readonly checksum: string;
      readonly facts: ConfigurationFacts;
      readonly owned: "all" | "markers";
      readonly adopted: readonly string[] | null;
    }
  | { readonly kind: "refused"; readonly problem: string };

// Everything below blank except tab, newline and carriage return: no configuration needs it.
const CONTROL = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/;

type Reader = Pick<ProxyDriver, "kind" | "read" | "forHost">;

/** Composes the new content from a bundle and what stands on disk (null: no file). Pure. */
export function compose(
  bundle: Bundle,
  onDisk: string | null,
  path: string,
  memory: ApplierMemory,
  proxy: Reader,
): Desired {
  const [file] = bundle.files;
  if (file === undefined)
    return refused(`Cannot apply the update to load balancer "${bundle.balancer}": it contains no file`);
  // Replaces unpaired surrogates, which `encodeFile` would write as raw bytes.
  const text = Buffer.from(textOf(bundle.files)).toString();
  if (generationOf(text) !== bundle.generation) {
    return refused(`Cannot apply generation ${bundle.generation}: the content does not match this hash`);
  }
  if (bundle.files.some((each) => CONTROL.test(each.text))) {
    return refused(`Cannot apply generation ${bundle.generation}: the content contains control characters`);
  }
  if (file.role === "config") return composed(proxy.forHost(text), "all", null, proxy);

  if (onDisk === null) {
    return refused(
      `Cannot update the marker block in "${path}": the file does not exist; set "path" to your ${PROXY_RULES[proxy.kind].title} configuration file`,
    );
  }
  const replacement = replaceBlocks(onDisk, readBundleBlocks(proxy.forHost(text)), {
    generation: bundle.generation,
    adopted: memory.adopted,
  });
  if (replacement.kind === "refused") {
    return refused(`Cannot update the marker block in "${path}": ${replacement.problem}`);
  }
  return composed(replacement.text, "markers", replacement.adopted, proxy);
}

export function composed(
  text: string,
  owned: "all" | "markers",
  adopted: readonly string[] | null,
  proxy: Reader,
): Extract<Desired, { kind: "composed" }> {
  return {
    kind: "composed",
    text,
    checksum: checksumOf(text),
    facts: proxy.read(text, owned),
    owned,
    adopted,
  };
}

function refused(problem: string): Desired {
  return { kind: "refused", problem };
}

export function checksumOf(text: string): string {
  return createHash("sha256").update(encodeFile(text)).digest("hex");
}
