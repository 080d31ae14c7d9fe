import { serialQueue } from "../../common/async/serial-queue.js";
import { isSelfSigned, parseCertificates, publicPem } from "../../common/tls/certificate.js";
import type { TlsSource } from "../../common/tls/source.js";
import { writeAuthorities } from "./own-certificate.js";

/** Whether a join created this certificate. The agent rewrites no others. */
export function isJoinedTls({ material, config }: TlsSource): boolean {
  return isSelfSigned(material.own) && config.cert === config.key;
}

/**
 * Makes a joined agent trust every CA that a connected coordinator trusts. Their lists differ during a CA replacement,
 * because the operator changes one host at a time.
 */
export class TrustedAuthorities {
  readonly #tls: TlsSource;
  /** PEM texts, by the connection that reported them. */
  readonly #reported = new Map<object, string>();
  readonly #enqueue = serialQueue();

  constructor(tls: TlsSource) {
    this.#tls = tls;
  }

  /**
   * Saves and loads the CAs. Those of a `connection` count until `forget` is called.
   * @throws ClusterduckError DISK_FAILED, CONFIG_INVALID
   */
  async adopt(authorities: string, connection?: object): Promise<void> {
    // With `join_token_file`, the CA file belongs to the operator.
    if (!isJoinedTls(this.#tls) || "isAutomatic" in this.#tls.config) return;
    parseCertificates(authorities, "the coordinator's CA certificates");
    if (connection !== undefined) this.#reported.set(connection, authorities);
    const all = publicPem([authorities, ...this.#reported.values()].sort().join("\n"));
    await this.#enqueue(async () => {
      if (all === this.#tls.material.ca) return;
      await writeAuthorities(this.#tls.config.ca, all);
      await this.#tls.reload();
    });
  }

  forget(connection: object): void {
    this.#reported.delete(connection);
  }
}
