import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createSecureContext } from "node:tls";
import type { SecureContext } from "node:tls";

import type { Clock } from "../../../common/async/clock.js";
import type { TlsConfig } from "../../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { readCertificate } from "../../../common/tls/certificate.js";
import { tlsServerOptions } from "../../../common/tls/material.js";
import type { TlsSource } from "../../../common/tls/source.js";

/** Whoever renews certificates every few weeks need tell nobody. Milliseconds. */
const LOOK_EVERY_MS = 60_000;

type Answer = (error: Error | null, context?: SecureContext) => void;

export type PublicCertificate = {
  /** By which people call the page; null: it is for many. */
  readonly name: string | null;
  /** Node's `SNICallback`. */
  readonly choose: (name: string, answer: Answer) => void;
};

/**
 * Shows browsers that call the page by its public name a certificate that they trust, and everybody else the tier's.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function publicCertificate(
  files: Pick<TlsConfig, "cert" | "key">,
  tls: TlsSource,
  clock: Pick<Clock, "monotonicMs">,
): Promise<PublicCertificate> {
  let current = await read(files, tls);
  let lookedMs = clock.monotonicMs();
  const look = async (): Promise<void> => {
    if (clock.monotonicMs() - lookedMs < LOOK_EVERY_MS) return;
    lookedMs = clock.monotonicMs();
    // Two files may not fit for a moment while they are replaced: those from before go on.
    current = await read(files, tls).catch(() => current);
  };
  const { hosts } = readCertificate(current.certificate);
  return {
    name: hosts.find((host) => !host.startsWith("*")) ?? null,
    choose: (name, answer) => {
      void look().then(() => {
        if (current.certificate.checkHost(name) === undefined) answer(null);
        else answer(null, current.context);
      });
    },
  };
}

async function read(
  files: Pick<TlsConfig, "cert" | "key">,
  tls: TlsSource,
): Promise<{ readonly certificate: X509Certificate; readonly context: SecureContext }> {
  const [cert, key] = await Promise.all([readPart(files.cert), readPart(files.key)]);
  try {
    const certificate = new X509Certificate(cert);
    // People with certificates of the tier may show them here, too.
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

async function readPart(file: string): Promise<string> {
  try {
    return await readFile(file, "utf8");
  } catch (cause) {
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot use coordinator.http_tls: ${messageOf(cause)}`, {
      cause,
      hint: "Make the file readable for the coordinator's user",
    });
  }
}
