import { readFile, readdir } from "node:fs/promises";
import { extname, join, relative } from "node:path";
import { getAsset, isSea } from "node:sea";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { brotliCompress, gzip } from "node:zlib";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

/** Beside the built programs. */
const FOLDER = import.meta.url.endsWith(".ts") ? "../../../dist/web/" : "./web/";
export const PAGE_FOLDER = fileURLToPath(new URL(FOLDER, import.meta.url));

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

/** Nothing comes from elsewhere, nobody frames it, and no text becomes a program. */
const HEADERS = {
  "content-security-policy": [
    "default-src 'none'",
    ...["script-src", "style-src", "img-src", "font-src", "connect-src", "form-action"].map(
      (kind) => `${kind} 'self'`,
    ),
    "base-uri 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join("; "),
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
};

/** By the names that browsers ask for them with, the better one first. */
const COMPRESSORS = { br: promisify(brotliCompress), gzip: promisify(gzip) };

type PageFile = {
  readonly type: string;
  readonly isNamedByContent: boolean;
  readonly plain: Buffer;
  /** By encoding, as far as it was asked for; null for what is compressed already. */
  readonly compressed: Record<string, Promise<Buffer>> | null;
};

/**
 * Serves the page from memory; whatever else somebody opens is an address of its own. A file is compressed once, for
 * the first who asks: a start does not wait for that.
 */
export async function addPage(server: FastifyInstance, folder = PAGE_FOLDER): Promise<void> {
  const files = await readPage(folder);
  server.get("/*", async (request, reply) => {
    const { pathname } = new URL(request.url, "http://localhost");
    // Only who opens an address asks for HTML: what a page loads is there or is not.
    const isOpened =
      /\btext\/html\b/.test(request.headers.accept ?? "") && !/^\/(api|assets)\//.test(pathname);
    const file = files.get(pathname) ?? (isOpened || pathname === "/" ? files.get("/index.html") : undefined);
    return file === undefined ? reply.callNotFound() : send(file, request, reply);
  });
}

async function send(file: PageFile, { headers }: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const accepted = headers["accept-encoding"];
  const words = typeof accepted === "string" ? accepted.split(/[\s,;]+/) : [];
  const [encoding, compress] = Object.entries(COMPRESSORS).find(([name]) => words.includes(name)) ?? [];
  let body = file.plain;
  if (encoding !== undefined && compress !== undefined && file.compressed !== null) {
    body = await (file.compressed[encoding] ??= compress(file.plain));
    reply.header("content-encoding", encoding);
  }
  return reply
    .headers(HEADERS)
    .header("vary", "accept-encoding")
    .header("cache-control", file.isNamedByContent ? "public, max-age=31536000, immutable" : "no-cache")
    .type(file.type)
    .send(body);
}

/** Empty where the page was not built. */
async function readPage(folder: string): Promise<ReadonlyMap<string, PageFile>> {
  const files = (await rawFiles(folder))
    .filter(([name]) => extname(name) in TYPES)
    .map(([name, plain]): [string, PageFile] => {
      const compressed = extname(name) === ".woff2" ? null : {};
      const type = TYPES[extname(name)] ?? "";
      const path = `/${name.replaceAll("\\", "/")}`;
      return [path, { type, isNamedByContent: path.startsWith("/assets/"), plain, compressed }];
    });
  return new Map(files);
}

async function rawFiles(folder: string): Promise<readonly (readonly [string, Buffer])[]> {
  // The one executable brings them along: scripts/package/executable.ts.
  if (isSea()) {
    const { page } = JSON.parse(getAsset("contents.json", "utf8")) as { page: Record<string, string> };
    return Object.entries(page).map(([name, text]) => [name, Buffer.from(text, "base64")]);
  }
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => []);
  const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  return Promise.all(paths.map(async (path) => [relative(folder, path), await readFile(path)] as const));
}
