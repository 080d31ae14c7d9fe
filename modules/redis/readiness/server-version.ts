/** Which program a server runs, and whether it can load the RDB file that another server sends in a full sync. Pure. */
import type { InfoFields } from "../../../common/redis/info-text.js";

type Server = { readonly info: InfoFields; readonly settings: { readonly "rdb-version-check"?: string } };
type Release = { readonly product: "Redis" | "Valkey"; readonly number: number };

/**
 * The first release of each RDB format, newest first (RDB_VERSION in src/rdb.h). Each program loads its earlier
 * formats. Format 11 is the last one that they share.
 */
const FORMATS = {
  Redis: [
    { since: releaseNumber(8, 8), format: 14 },
    { since: releaseNumber(8, 6), format: 13 },
    { since: releaseNumber(7, 4), format: 12 },
    { since: releaseNumber(7, 2), format: 11 },
    { since: releaseNumber(7, 0), format: 10 },
    { since: releaseNumber(5, 0), format: 9 },
    { since: releaseNumber(4, 0), format: 8 },
  ],
  Valkey: [
    { since: releaseNumber(9, 0), format: 80 },
    { since: releaseNumber(7, 2), format: 11 },
  ],
};
const SHARED_FORMAT = 11;
/** Later releases may have a format that `FORMATS` lacks. */
const NEWEST_KNOWN = { Redis: releaseNumber(8, 8), Valkey: releaseNumber(9, 1) };
/** From this release on, Valkey sends the shared format to older replicas, unless the data needs the newer one. */
const VALKEY_NEGOTIATES = releaseNumber(9, 1);

export type FormatObstacle = {
  /** False if the full sync works with some datasets, or if the releases are too new to tell. */
  readonly isCertain: boolean;
  /** A clause whose subject is the replica. */
  readonly reason: string;
};

/** Why `replica` could not load a full sync from `primary`. Null if it could, or if a server reports no version. */
export function formatObstacle(primary: Server, replica: Server): FormatObstacle | null {
  const [from, to] = [releaseOf(primary.info), releaseOf(replica.info)];
  if (from === null || to === null) return null;
  const isSameProduct = from.product === to.product;
  if (isSameProduct && to.number >= from.number) return null;
  const canLoad = (format: number): boolean =>
    format <= formatOf(to) && (isSameProduct || format <= SHARED_FORMAT);
  const negotiates = from.product === "Valkey" && from.number >= VALKEY_NEGOTIATES;
  const sent = negotiates && !hasExpiringFields(primary.info) ? SHARED_FORMAT : formatOf(from);
  const isKnown = from.number <= NEWEST_KNOWN[from.product];
  if (!canLoad(sent))
    return replica.settings["rdb-version-check"] === "relaxed"
      ? {
          isCertain: false,
          reason: "it loads a newer RDB format only if it knows every encoding in the file",
        }
      : { isCertain: true, reason: `it cannot load RDB format ${sent}${isKnown ? "" : " or later"}` };
  if (!canLoad(formatOf(from)))
    return {
      isCertain: false,
      reason: `it cannot load RDB format ${formatOf(from)}, which hash fields with an expiry need`,
    };
  return isKnown ? null : { isCertain: false, reason: "the newer version may have a new RDB format" };
}

/** Such as "Valkey 9.1.0". Valkey's `redis_version` is always 7.2.4. */
export function versionText(info: InfoFields): string {
  const valkey = info.get("valkey_version");
  return valkey === undefined ? `Redis ${info.get("redis_version") ?? "(no version)"}` : `Valkey ${valkey}`;
}

/** Compares with a Redis release. Valkey counts as Redis 7.2. False if the server does not report a version. */
export function isOlderThan(info: InfoFields, major: number, minor: number): boolean {
  return parseRelease(info.get("redis_version")) < releaseNumber(major, minor);
}

function releaseOf(info: InfoFields): Release | null {
  const number = parseRelease(info.get("valkey_version") ?? info.get("redis_version"));
  return Number.isNaN(number) ? null : { product: info.has("valkey_version") ? "Valkey" : "Redis", number };
}

function formatOf({ product, number }: Release): number {
  return FORMATS[product].find(({ since }) => since <= number)?.format ?? 0;
}

function hasExpiringFields(info: InfoFields): boolean {
  return [...info].some(
    ([name, value]) => /^db\d+$/.test(name) && /keys_with_volatile_items=[1-9]/.test(value),
  );
}

function parseRelease(version: string | undefined): number {
  const [major = NaN, minor = NaN] = version?.split(".").map(Number) ?? [];
  return releaseNumber(major, minor);
}

function releaseNumber(major: number, minor: number): number {
  return major * 1_000 + minor;
}
