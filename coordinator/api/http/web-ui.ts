import { readFile, readdir } from "node:fs/promises";
import { extname, join, relative } from "node:path";
import { getAsset, isSea } from "node:sea";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { brotliCompress, constants, gzip } from "node:zlib";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

/** The built web UI is next to the bundled programs, or in dist/ when running from source. */
const FOLDER = import.meta.url.endsWith(".ts") ? "../../../dist/web/" : "./web/";
export const WEB_UI_FOLDER = fileURLToPath(new URL(FOLDER, import.meta.url));

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

/** Security headers: same-origin resources only, no framing, and no scripts created from strings. */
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

/** Brotli's default quality would delay the first visit after a start by more than half a second. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 5 } };
/** By `Accept-Encoding` name, in order of preference. */
const COMPRESSORS = {
  br: (plain: Buffer) => promisify(brotliCompress)(plain, BROTLI),
  gzip: (plain: Buffer) => promisify(gzip)(plain),
};

type StaticFile = {
  readonly type: string;
  readonly isImmutable: boolean;
  readonly plain: Buffer;
  /** The compressed contents, cached by encoding. Null if the file format is already compressed. */
  readonly compressed: Record<string, Promise<Buffer>> | null;
};

/**
 * Serves the web UI from memory. Unknown paths get index.html, for client-side routing. Each file is compressed on its
 * first request, so that compression does not delay the start.
 */
export async function addWebUi(server: FastifyInstance, folder = WEB_UI_FOLDER): Promise<void> {
  const files = await loadFiles(folder);
  server.get("/*", async (request, reply) => {
    const { pathname } = new URL(request.url, "http://localhost");
    // Only a navigation accepts HTML. A missing asset or API path must get a 404.
    const isNavigation =
      /\btext\/html\b/.test(request.headers.accept ?? "") && !/^\/(api|assets)\//.test(pathname);
    const file =
      files.get(pathname) ?? (isNavigation || pathname === "/" ? files.get("/index.html") : undefined);
    return file === undefined ? reply.callNotFound() : send(file, request, reply);
  });
}

async function send(
  file: StaticFile,
  { headers }: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const accepted = headers["accept-encoding"];
  const encodings = typeof accepted === "string" ? accepted.split(/[\s,;]+/) : [];
  const [encoding, compress] = Object.entries(COMPRESSORS).find(([name]) => encodings.includes(name)) ?? [];
  let body = file.plain;
  if (encoding !== undefined && compress !== undefined && file.compressed !== null) {
    body = await (file.compressed[encoding] ??= compress(file.plain));
    reply.header("content-encoding", encoding);
  }
  return reply
    .headers(HEADERS)
    .header("vary", "accept-encoding")
    .header("cache-control", file.isImmutable ? "public, max-age=31536000, immutable" : "no-cache")
    .type(file.type)
    .send(body);
}

/** The web UI's files, by URL path. Empty if the web UI has not been built. */
async function loadFiles(folder: string): Promise<ReadonlyMap<string, StaticFile>> {
  const files = (await rawFiles(folder))
    .filter(([name]) => extname(name) in CONTENT_TYPES)
    .map(([name, plain]): [string, StaticFile] => {
      const compressed = extname(name) === ".woff2" ? null : {};
      const type = CONTENT_TYPES[extname(name)] ?? "";
      const path = `/${name.replaceAll("\\", "/")}`;
      return [path, { type, isImmutable: path.startsWith("/assets/"), plain, compressed }];
    });
  return new Map(files);
}

async function rawFiles(folder: string): Promise<readonly (readonly [string, Buffer])[]> {
  // The single executable embeds the files; see scripts/package/executable.ts.
  if (isSea()) {
    const { page } = JSON.parse(getAsset("contents.json", "utf8")) as { page: Record<string, string> };
    return Object.entries(page).map(([name, text]) => [name, Buffer.from(text, "base64")]);
  }
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => []);
  const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  return Promise.all(paths.map(async (path) => [relative(folder, path), await readFile(path)] as const));
}
