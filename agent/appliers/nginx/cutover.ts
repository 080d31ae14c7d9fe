/** Finds the updates whose reload must not wait: they add a server to an upstream and keep only its backups. Pure. */
import { readBundleBlocks } from "../file/disk/marker-block.js";
import { SERVER, UPSTREAM, withoutSkipMarks } from "./skip/upstream-text.js";

type EnabledServer = { readonly addr: string; readonly isBackup: boolean };

export function isCutover(loadedText: string, wantedText: string): boolean {
  const wantedUpstreams = upstreamsOf(wantedText);
  return [...upstreamsOf(loadedText)].some(([name, lines]) => {
    const loaded = enabledServersOf(lines);
    const wanted = new Set(enabledServersOf(wantedUpstreams.get(name) ?? []).map(({ addr }) => addr));
    const kept = loaded.filter(({ addr }) => wanted.has(addr));
    return kept.length < wanted.size && kept.every(({ isBackup }) => isBackup);
  });
}

/** The lines of each upstream or marker block. */
function upstreamsOf(text: string): ReadonlyMap<string, readonly string[]> {
  const rendered = withoutSkipMarks(text);
  const upstreams = new Map(readBundleBlocks(rendered));
  for (const [block, name = ""] of rendered.matchAll(UPSTREAM)) upstreams.set(name, block.split("\n"));
  return upstreams;
}

function enabledServersOf(lines: readonly string[]): readonly EnabledServer[] {
  return lines.flatMap((line) => {
    const [, , addr, parameters = ""] = SERVER.exec(line) ?? [];
    const isEnabled = addr !== undefined && !parameters.includes(" down");
    return isEnabled ? { addr, isBackup: parameters.includes(" backup") } : [];
  });
}
