/**
 * Renews the certificate of a coordinator that has the CA key. The files may be read-only, as in a container or for the
 * service user. The new certificate is then kept in memory, and the next start issues another.
 */
import { constants } from "node:fs";
import { access, lstat } from "node:fs/promises";
import { dirname } from "node:path";
import type { Clock } from "../../../common/async/clock.js";
import type { CoordinatorConfig } from "../../../common/config/schema/coordinator.js";
import type { DaemonTlsConfig } from "../../../common/config/schema/tls.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { RepeatFilter } from "../../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../../common/logging/logger.js";
import { installationOfCa, isKeyOf, signingAuthority } from "../../../common/tls/authority.js";
import {
  describeCertificate,
  isSelfSigned,
  isSignedBy,
  validityAt,
} from "../../../common/tls/certificate.js";
import { leafFiles, readPem } from "../../../common/tls/files.js";
import type { PairFiles } from "../../../common/tls/files.js";
import { isInlinePem, readTlsMaterial, tlsFileLabel } from "../../../common/tls/material.js";
import type { TlsMaterial } from "../../../common/tls/material.js";
import { isPastHalfLife, issuedLifetimeMs } from "../../../common/tls/renewal.js";
import { replaceKeyPairFiles } from "../../../common/tls/replace-pair.js";
import type { RenewMaterial } from "../../../common/tls/source.js";

export type RenewerOptions = {
  readonly clock: Pick<Clock, "wallMs">;
  readonly logger: Logger;
  /** For commands that only need a valid certificate to connect with. */
  readonly isReadOnly?: boolean;
};

type RenewerConfig = Pick<CoordinatorConfig, "tls" | "caKey" | "sentinel" | "httpTls" | "store">;

/** Half of it must be longer than the interval at which the files are polled. */
const LIFETIME_MIN_MS = 20_000;

/** Undefined for a coordinator without `ca_key`. */
export function certificateRenewer(
  config: RenewerConfig,
  options: RenewerOptions,
): RenewMaterial | undefined {
  const { tls, caKey, sentinel, httpTls, store } = config;
  if (tls === null || caKey === null) return undefined;
  const needsFile =
    tls.isAutomatic !== true && JSON.stringify([sentinel, httpTls, store]).includes(JSON.stringify(tls.cert));
  const renewer = new Renewer({ ...options, tls, caKey, needsFile });
  return (stored, fileProblem) => renewer.materialFor(stored, fileProblem);
}

type RenewerSettings = RenewerOptions & {
  readonly tls: DaemonTlsConfig;
  readonly caKey: string;
  /** Another setting uses the certificate's file, so a certificate in memory is not enough. */
  readonly needsFile: boolean;
};

class Renewer {
  readonly #settings: RenewerSettings;
  /** Used for as long as the file has the text `replaces`. */
  #renewed: { readonly replaces: string; readonly material: TlsMaterial } | null = null;
  readonly #failures = new RepeatFilter();

  constructor(settings: RenewerSettings) {
    this.#settings = settings;
  }

  async materialFor(stored: TlsMaterial, fileProblem: string | null): Promise<TlsMaterial> {
    const { tls, logger, needsFile, isReadOnly = false } = this.#settings;
    let current = this.#newestOf(stored);
    if (current === stored && !(await this.#isRenewable(stored))) return stored;
    let problem = fileProblem === null ? null : `${fileProblem}; the coordinator would not start again`;
    try {
      // Loading blocks the event loop, so it happens at the start and not at the first renewal.
      if (!isReadOnly) await loadIssuer();
      if (this.#isDue(current)) {
        current = await this.#issue(current);
        this.#renewed = { replaces: stored.cert, material: current };
      }
      // Other tools may manage and use the files from a third party's CA.
      if (current !== stored && isOurs(stored) && problem === null && !isReadOnly) {
        if (await mayReplace(tls)) await replaceKeyPairFiles(tls, current, stored.cert);
        else if (needsFile)
          problem = `Cannot write "${tls.cert}", which sentinel, http_tls or store uses too`;
      }
      if (!isReadOnly) await this.#renewAdmin(stored.ca);
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    if (problem === null) this.#failures.reset();
    else if (this.#failures.isNew(problem)) logger.warn("tls.renewal_failed", { message: problem });
    return { ...current, renewal: { problem } };
  }

  /** A third party's CA qualifies if `ca_key` is its key. It must be a root, because no chain is issued. */
  async #isRenewable(stored: TlsMaterial): Promise<boolean> {
    if (isOurs(stored) || this.#settings.tls.isAutomatic === true) return true;
    const { caKey, needsFile } = this.#settings;
    const key = await readPem(caKey).catch(() => null);
    if (key === null || needsFile) return false;
    const signers = stored.authorities.filter((each) => isKeyOf(each, key) && isSelfSigned(each));
    return isSignedBy(stored.own, signers);
  }

  #newestOf(stored: TlsMaterial): TlsMaterial {
    const { ca, authorities } = stored;
    if (this.#renewed?.replaces !== stored.cert) return stored;
    const { material } = this.#renewed;
    return isSignedBy(material.own, authorities) ? { ...material, ca, authorities } : stored;
  }

  /** Renews the admin certificate that `init` and `join` put next to the CA key, if this user owns it. */
  async #renewAdmin(ca: string): Promise<void> {
    const files = leafFiles(dirname(this.#settings.caKey), { role: "client", name: "admin" });
    if (!(await mayReplace(files))) return;
    const admin = await readTlsMaterial({ ca, ...files }, { role: "client" }).catch(() => null);
    if (admin !== null && isOurs(admin) && this.#isDue(admin))
      await replaceKeyPairFiles(files, await this.#issue(admin), admin.cert);
  }

  #isDue({ own, authorities }: TlsMaterial): boolean {
    const wallMs = this.#settings.clock.wallMs();
    if (validityAt(own, wallMs) !== "notYetValid") return isPastHalfLife(own, wallMs);
    // It was issued while the clock was ahead. If the CA is not valid yet either, the clock is behind now.
    return authorities.every((each) => validityAt(each, wallMs) !== "notYetValid");
  }

  /** Issues a certificate with the same identity, hosts and lifetime, and validates it as a start would. */
  async #issue({ ca, own, identity }: TlsMaterial): Promise<TlsMaterial> {
    const { clock, logger } = this.#settings;
    const { key, signer } = await readSigner(this.#settings, ca);
    const wallMs = clock.wallMs();
    if (validityAt(signer, wallMs) === "notYetValid")
      throw new ClusterduckError("CONFIG_INVALID", "The CA certificate is not valid yet");
    const { issueCertificate } = await loadIssuer();
    const lifetimeMs = Math.max(LIFETIME_MIN_MS, issuedLifetimeMs(own));
    const request = { identity, names: own.names, hosts: own.hosts, wallMs, lifetimeMs, isAutomatic: true };
    const next = await readTlsMaterial(
      { ca, ...(await issueCertificate({ cert: ca, key }, request)) },
      identity,
    );
    logger.info("tls.renewed", {
      certificate: describeCertificate(own),
      not_after: new Date(next.own.notAfterMs).toISOString(),
    });
    return next;
  }
}

/** Reads the CA key and finds its certificate in `ca`. @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
export async function readSigner({ tls, caKey }: Pick<RenewerSettings, "tls" | "caKey">, ca: string) {
  const key = await readPem(caKey);
  if (key === null) throw new ClusterduckError("CONFIG_UNREADABLE", `The CA key "${caKey}" does not exist`);
  const labels = { cert: tlsFileLabel(tls, "ca"), key: `"${caKey}"` };
  return { key, signer: signingAuthority({ cert: ca, key }, labels) };
}

/** The library is large, and a coordinator without the CA key does not need it. */
export function loadIssuer() {
  return import("../../../common/tls/issue.js");
}

function isOurs({ own }: TlsMaterial): boolean {
  return installationOfCa(own.issuer) !== null;
}

/** False for a symbolic link and for another user's file, because a replacement would take it over. */
async function mayReplace({ cert, key }: PairFiles): Promise<boolean> {
  if (isInlinePem(cert)) return false;
  const uid = process.getuid?.();
  try {
    for (const file of [cert, key]) {
      const stats = await lstat(file);
      if (!stats.isFile() || (uid !== 0 && stats.uid !== uid)) return false;
      for (const path of [file, dirname(file)]) await access(path, constants.W_OK);
    }
    return true;
  } catch {
    return false;
  }
}
