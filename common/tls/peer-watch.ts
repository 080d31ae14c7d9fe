import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import { memoizeByObject } from "../memoize.js";
import { isSignedBy, parsePeerCertificate, validityAt } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import type { TlsView } from "./source.js";

const CHECK_INTERVAL_MS = 1_000;

type Peer = {
  readonly socket: TLSSocket;
  readonly certificate: Certificate;
  readonly intermediates: readonly Certificate[];
} & PeerOptions;

type PeerOptions = {
  readonly onEnd: (certificate: Certificate, reason: "expired" | "untrusted") => void;
  /** Set if the peer is trusted by this check instead of by a CA signature. */
  readonly vouchFor?: (certificate: Certificate) => boolean;
  /** Set for a connection that this process opened, and can replace before its certificates stop working. */
  readonly outbound?: {
    /** The certificate that this process presented. */
    readonly own: Certificate;
    /** Called, possibly repeatedly, when either side has another certificate. */
    readonly onOutdated: () => void;
  };
};

const watchOf = memoizeByObject((tls: TlsView) => new PeerWatch(tls));

/**
 * Closes a verified connection when the peer's certificate expires or stops being trusted. TLS checks that only during
 * the handshake, and connections last for months.
 */
export function watchPeerCertificate(socket: TLSSocket, tls: TlsView, options: PeerOptions): void {
  const [certificate, ...intermediates] = chainOf(socket);
  if (certificate === undefined) return;
  watchOf(tls).add({ socket, certificate, intermediates, ...options });
}

class PeerWatch {
  readonly #tls: TlsView;
  readonly #peers = new Set<Peer>();
  /** Stops the periodic check and the subscription. Null while there are no peers. */
  #stop: (() => void) | null = null;

  constructor(tls: TlsView) {
    this.#tls = tls;
  }

  add(peer: Peer): void {
    this.#peers.add(peer);
    this.#stop ??= this.#start();
    if (peer.certificate.identity?.role === "member") this.#reportOutdated(peer.certificate);
    peer.socket.once("close", () => {
      this.#peers.delete(peer);
      if (this.#peers.size > 0) return;
      this.#stop?.();
      this.#stop = null;
    });
  }

  #start(): () => void {
    const timer = setInterval(() => this.#closeExpiredOrRevoked(), CHECK_INTERVAL_MS).unref();
    const unsubscribe = this.#tls.onChange(() => {
      this.#closeUntrusted();
      this.#reportOutdated(null);
    });
    return () => {
      clearInterval(timer);
      unsubscribe();
    };
  }

  /** A coordinator reconnects after a renewal, which is how the others see its new certificate (`seen`). */
  #reportOutdated(seen: Certificate | null): void {
    for (const { certificate, outbound } of this.#peers) {
      if (outbound === undefined) continue;
      const isPeerRenewed = seen !== null && isReplacedBy(certificate, seen);
      if (isPeerRenewed || outbound.own.fingerprint !== this.#tls.material.own.fingerprint)
        outbound.onOutdated();
    }
  }

  #closeExpiredOrRevoked(): void {
    const wallMs = this.#tls.wallMs();
    for (const peer of this.#peers) {
      if (validityAt(peer.certificate, wallMs) === "expired") disconnect(peer, "expired");
      else if (peer.vouchFor?.(peer.certificate) === false) disconnect(peer, "untrusted");
    }
  }

  #closeUntrusted(): void {
    const { authorities } = this.#tls.material;
    for (const peer of this.#peers)
      if (peer.vouchFor === undefined && !isSignedBy(peer.certificate, authorities, peer.intermediates))
        disconnect(peer, "untrusted");
  }
}

/**
 * The holders of a shared certificate receive the new one at different times. Only a later one counts, or else they
 * would reconnect endlessly while both are in use.
 */
function isReplacedBy(old: Certificate, seen: Certificate): boolean {
  if (!old.names.some((name) => seen.names.includes(name))) return false;
  const isShared = old.names.length > 1 || seen.names.length > 1;
  return isShared ? seen.notBeforeMs > old.notBeforeMs : seen.fingerprint !== old.fingerprint;
}

function disconnect({ socket, certificate, onEnd }: Peer, reason: "expired" | "untrusted"): void {
  if (socket.destroyed) return;
  onEnd(certificate, reason);
  socket.destroy();
}

/** The peer's certificate, followed by its chain. */
function chainOf(socket: TLSSocket): readonly Certificate[] {
  const chain = new Map<string, Certificate>();
  // Node.js returns an empty object if there is no certificate. The root is its own issuer.
  let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true);
  while (next?.raw !== undefined) {
    const certificate = parsePeerCertificate(next.raw);
    if (chain.has(certificate.fingerprint)) break;
    chain.set(certificate.fingerprint, certificate);
    next = next.issuerCertificate;
  }
  return [...chain.values()];
}
