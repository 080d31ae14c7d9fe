/*
 * Turns HAProxy configuration text into data; the runtime commands are planned from that data alone.
 *
 * Parsing cannot be replaced by data from the renderer. A bundle carries only text, also from coordinators of earlier
 * releases. In marker mode only the user's file has the backend names. After a restart or a rollback, only the file on
 * disk has the previous servers. State files store the structure hash, so its input must not change.
 */
import { createHash } from "node:crypto";
import { resolve } from "node:path";

import { HAPROXY_SECTIONS } from "../../../common/config/proxies/lines/haproxy-directives.js";
import { originalBackendOf } from "../../../common/model/checked-backend.js";
import { GENERATION_VARIABLE } from "../../../common/model/generation.js";
import { MAY_RETURN_COMMENT } from "../../../common/config/proxies/lines/may-return.js";
import { haproxyWords } from "../../../common/text/haproxy-quote.js";
import type { ParsedProxyConfig, Endpoint, OwnedServer } from "../file/driver.js";
import { isHeaderLine, readMarker } from "../file/disk/marker-block.js";

/**
 * Parses the managed server lines: all of them, or with `markers` those inside marker blocks. The structure hash covers
 * the whole text except their weight, IP address and `disabled` flag.
 */
export function parseHaproxyConfig(text: string, owned: "all" | "markers"): ParsedProxyConfig {
  const hash = createHash("sha256");
  const servers: OwnedServer[] = [];
  const pinned = new Set<string>();
  let section = "";
  let isInBlock = false;
  for (const raw of text.split("\n")) {
    const line = raw.trim();
    const marker = owned === "markers" ? readMarker(line) : null;
    if (marker !== null) isInBlock = marker.kind === "open";
    const word = firstWord(line);
    if (HAPROXY_SECTIONS.has(word))
      section = word === "backend" || word === "listen" ? declaredNameOf(line) : "";

    const isManaged = owned === "all" || isInBlock;
    if (word === "server" && isManaged) {
      const [server, structuralPart] = parseServerLine(line, section);
      // A checked copy follows its backend, and its clients are as pinned.
      const original = `${originalBackendOf(section)}/${server.name}`;
      servers.push(pinned.has(original) ? { ...server, hasPinnedClients: true } : server);
      if (server.hasPinnedClients) pinned.add(original);
      hash.update(structuralPart);
    } else if (!isManaged || !(isHeaderLine(line) || isGenerationLine(line))) {
      hash.update(raw);
    }
    hash.update("\n");
  }
  return { servers, structure: hash.digest("hex") };
}

function firstWord(line: string): string {
  const end = line.search(/\s/);
  return end < 0 ? line : line.slice(0, end);
}

/** The name on a section or server line. */
export function declaredNameOf(line: string): string {
  return line.split(/\s+/, 2)[1] ?? "";
}

function isGenerationLine(line: string): boolean {
  return line.startsWith(`setenv ${GENERATION_VARIABLE} `);
}

/** The IP part of a server address, which `set server … addr` can change. */
const IP = /^(\[[0-9A-Fa-f:.]+\]|\d{1,3}(\.\d{1,3}){3})(?=:\d+$)/;

function parseServerLine(line: string, backend: string): readonly [OwnedServer, string] {
  // In a rendered server line, " #" only ever starts the trailing comment.
  const comment = line.indexOf(" #");
  const words = (comment < 0 ? line : line.slice(0, comment)).split(/\s+/);
  let weight: number | null = null;
  let isDisabled = false;
  const structuralPart: string[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? "";
    // Both directly follow the address. Later, these words are values, as in `cookie disabled`.
    const isKeyword = structuralPart.length === 3;
    if (isKeyword && word === "weight") {
      weight = Number(words[++at]);
    } else if (isKeyword && word === "disabled") {
      isDisabled = true;
    } else {
      structuralPart.push(at === 2 ? word.replace(IP, "ip") : word);
    }
  }
  const server = {
    backend,
    name: words[1] ?? "",
    address: words[2] ?? "",
    weight,
    isDisabled,
    ...(line.endsWith(MAY_RETURN_COMMENT) ? { isDisabled: false, mayReturn: true as const } : {}),
    ...(structuralPart.includes("on-marked-down") ? { hasPinnedClients: true as const } : {}),
    ...(structuralPart.includes("agent-send") ? { queriesDuckAgent: true as const } : {}),
  };
  return [server, structuralPart.join(" ")];
}

/** The TCP endpoints of all `bind` lines. Skips variables, Unix sockets and port ranges. */
export function bindEndpointsOf(text: string): readonly Endpoint[] {
  return text.split("\n").flatMap((line) => {
    const match = /^\s*bind\s+(\S+)(\s.*|)$/.exec(line);
    if (match === null || /\b(transparent|interface|namespace)\b/.test(match[2] ?? "")) return [];
    return (match[1] ?? "").split(",").flatMap((address) => endpointOf(address) ?? []);
  });
}

function endpointOf(address: string): Endpoint | null {
  const match = /^(?:ipv[46]@)?(\[[0-9A-Fa-f:.]+\]|[\w.:-]+|\*)?:(\d{1,5})$/.exec(address);
  const port = Number(match?.[2]);
  if (match === null || port < 1 || port > 65_535) return null;
  const host = (match[1] ?? "").replace(/^\[|\]$/g, "");
  return { host: host === "" || host === "*" ? "0.0.0.0" : host, port };
}

/** The files that the TLS parameters name. HAProxy looks for a certificate's key in `FILE.key`, too. */
export function haproxyTlsFilesOf(text: string): readonly string[] {
  const words = text
    .split("\n")
    .filter((line) => /crt|-file/.test(line))
    .flatMap(haproxyWords);
  const valuesOf = (...keywords: string[]): string[] =>
    words.filter((_, at) => keywords.includes(words[at - 1] ?? ""));
  const [base = ""] = valuesOf("crt-base");
  const certificates = valuesOf("crt").flatMap((file) => [resolve(base, file), resolve(base, `${file}.key`)]);
  return [...certificates, ...valuesOf("crt-list", "ca-file", "crl-file")];
}
