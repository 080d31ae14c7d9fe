import { createHash } from "node:crypto";

import type { Bundle } from "../applier.js";
import { PROXY_RULES } from "../../../common/config/proxies/proxy-rules.js";
import { combinedText } from "../../../common/model/file-texts.js";
import { generationOf } from "../../../common/model/generation.js";
import type { ParsedProxyConfig, ProxyDriver } from "./driver.js";
import { encodeFile } from "./disk/file-bytes.js";
import { readBundleBlocks, replaceBlocks } from "./disk/marker-block.js";
import type { ApplierState } from "./applier-state.js";

/** The file content that a bundle should produce, or the reason why the bundle cannot be applied. */
export type DesiredFile =
  | {
      readonly kind: "composed";
      readonly text: string;
      readonly checksum: string;
      readonly parsed: ParsedProxyConfig;
      readonly owned: "all" | "markers";
      readonly adopted: readonly string[] | null;
    }
  | { readonly kind: "refused"; readonly problem: string };

// Control characters other than tab, newline and carriage return. No configuration needs them.
const CONTROL_CHARACTER = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/;

type TextDriver = Pick<ProxyDriver, "kind" | "read" | "forHost">;

/** Builds the new file content from a bundle and the current content, which is null if there is no file. Pure. */
export function composeFile(
  bundle: Bundle,
  onDisk: string | null,
  path: string,
  stored: ApplierState,
  proxy: TextDriver,
  kept: readonly string[] = [],
): DesiredFile {
  const [file] = bundle.files;
  if (file === undefined)
    return refused(`Cannot apply the update to load balancer "${bundle.balancer}": it contains no file`);
  // Replaces unpaired surrogates, which `encodeFile` would write as raw bytes.
  const text = Buffer.from(combinedText(bundle.files)).toString();
  if (generationOf(text) !== bundle.generation) {
    return refused(`Cannot apply generation ${bundle.generation}: the content does not match this hash`);
  }
  if (bundle.files.some((each) => CONTROL_CHARACTER.test(each.text))) {
    return refused(`Cannot apply generation ${bundle.generation}: the content contains control characters`);
  }
  if (file.role === "config") return toDesiredFile(proxy.forHost(text, kept), "all", null, proxy);

  if (onDisk === null) {
    return refused(
      `Cannot update the marker block in "${path}": the file does not exist; set "path" to your ${PROXY_RULES[proxy.kind].title} configuration file`,
    );
  }
  const replacement = replaceBlocks(onDisk, readBundleBlocks(proxy.forHost(text)), {
    generation: bundle.generation,
    adopted: stored.adopted,
  });
  if (replacement.kind === "refused") {
    return refused(`Cannot update the marker block in "${path}": ${replacement.problem}`);
  }
  return toDesiredFile(replacement.text, "markers", replacement.adopted, proxy);
}

export function toDesiredFile(
  text: string,
  owned: "all" | "markers",
  adopted: readonly string[] | null,
  proxy: TextDriver,
): Extract<DesiredFile, { kind: "composed" }> {
  return {
    kind: "composed",
    text,
    checksum: checksumOf(text),
    parsed: proxy.read(text, owned),
    owned,
    adopted,
  };
}

function refused(problem: string): DesiredFile {
  return { kind: "refused", problem };
}

export function checksumOf(text: string): string {
  return createHash("sha256").update(encodeFile(text)).digest("hex");
}
