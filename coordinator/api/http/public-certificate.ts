import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createSecureContext } from "node:tls";
import type { SecureContext } from "node:tls";

import type { Clock } from "../../../common/async/clock.js";
import type { TlsConfig } from "../../../common/config/schema/tls.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { readCertificate } from "../../../common/tls/certificate.js";
import { tlsServerOptions } from "../../../common/tls/material.js";
import type { TlsSource } from "../../../common/tls/source.js";

/** The files are reread at most this often, so a renewed certificate needs no reload. */
const RELOAD_INTERVAL_MS = 60_000;

type SniCallback = (error: Error | null, context?: SecureContext) => void;

export type PublicCertificate = {
  /** The host name of the web UI. Null if the certificate has only wildcard names. */
  readonly name: string | null;
  /** Chooses the certificate for a TLS handshake. Passed to Node as `SNICallback`. */
  readonly sniCallback: (name: string, callback: SniCallback) => void;
};

/**
 * Serves the `http_tls` certificate to clients that request one of its host names by SNI. All others get the
 * coordinator's own certificate.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function loadPublicCertificate(
  files: Pick<TlsConfig, "cert" | "key">,
  tls: TlsSource,
  clock: Pick<Clock, "monotonicMs">,
): Promise<PublicCertificate> {
  let current = await loadCertificate(files, tls);
  let loadedAtMs = clock.monotonicMs();
  const reloadIfDue = async (): Promise<void> => {
    if (clock.monotonicMs() - loadedAtMs < RELOAD_INTERVAL_MS) return;
    loadedAtMs = clock.monotonicMs();
    // The certificate and key may not match while they are being replaced. Keep the previous pair then.
    current = await loadCertificate(files, tls).catch(() => current);
  };
  const { hosts } = readCertificate(current.certificate);
  return {
    name: hosts.find((host) => !host.startsWith("*")) ?? null,
    sniCallback: (name, callback) => {
      void reloadIfDue().then(() => {
        if (current.certificate.checkHost(name) === undefined) callback(null);
        else callback(null, current.context);
      });
    },
  };
}

async function loadCertificate(
  files: Pick<TlsConfig, "cert" | "key">,
  tls: TlsSource,
): Promise<{ readonly certificate: X509Certificate; readonly context: SecureContext }> {
  const [cert, key] = await Promise.all([readPem(files.cert), readPem(files.key)]);
  try {
    const certificate = new X509Certificate(cert);
    // Client certificates signed by our CA are accepted in this context too.
    return {
      certificate,
      context: createSecureContext({ ...tlsServerOptions(tls.material), cert, key, minVersion: "TLSv1.2" }),
    };
  } catch (cause) {
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use coordinator.http_tls: ${messageOf(cause)}`, {
      cause,
      hint: "Set cert to the file with the full certificate chain, and key to its private key",
    });
  }
}

async function readPem(file: string): Promise<string> {
  try {
    return await readFile(file, "utf8");
  } catch (cause) {
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot use coordinator.http_tls: ${messageOf(cause)}`, {
      cause,
      hint: "Make the file readable for the coordinator's user",
    });
  }
}
