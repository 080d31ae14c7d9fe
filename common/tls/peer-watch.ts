import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import { isSignedBy, shownCertificate, validityAt } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import type { TlsView } from "./source.js";

/** How often it is looked whether a certificate has ended. */
const LOOK_EVERY_MS = 1_000;

type Peer = {
  readonly socket: TLSSocket;
  readonly certificate: Certificate;
  readonly between: readonly Certificate[];
} & PeerOptions;

type PeerOptions = {
  readonly onEnd: (certificate: Certificate, why: "expired" | "untrusted") => void;
  /** What it is trusted for in place of an authority's signature; left out: nothing. */
  readonly vouchFor?: (certificate: Certificate) => boolean;
};

const watches = new WeakMap<TlsView, PeerWatch>();

/**
 * TLS judges a certificate when the connection is made, and connections last for months. This breaks one off when the
 * other side's certificate ends, or its authority is trusted no more: whoever has a better one connects again.
 * For a connection whose certificate was found good.
 */
export function endWithCertificate(socket: TLSSocket, tls: TlsView, options: PeerOptions): void {
  const [certificate, ...between] = chainOf(socket);
  if (certificate === undefined) return;
  let watch = watches.get(tls);
  if (watch === undefined) watches.set(tls, (watch = new PeerWatch(tls)));
  watch.add({ socket, certificate, between, ...options });
}

class PeerWatch {
  readonly #tls: TlsView;
  readonly #peers = new Set<Peer>();
  /** Runs while there is somebody. */
  #stop: (() => void) | null = null;

  constructor(tls: TlsView) {
    this.#tls = tls;
  }

  add(peer: Peer): void {
    this.#peers.add(peer);
    this.#stop ??= this.#start();
    peer.socket.once("close", () => {
      this.#peers.delete(peer);
      if (this.#peers.size > 0) return;
      this.#stop?.();
      this.#stop = null;
    });
  }

  #start(): () => void {
    const timer = setInterval(() => this.#endExpired(), LOOK_EVERY_MS).unref();
    const unsubscribe = this.#tls.onChange(() => this.#endUntrusted());
    return () => {
      clearInterval(timer);
      unsubscribe();
    };
  }

  #endExpired(): void {
    const wallMs = this.#tls.wallMs();
    for (const peer of this.#peers) {
      if (validityAt(peer.certificate, wallMs) === "expired") end(peer, "expired");
      else if (peer.vouchFor?.(peer.certificate) === false) end(peer, "untrusted");
    }
  }

  #endUntrusted(): void {
    const { authorities } = this.#tls.material;
    for (const peer of this.#peers)
      if (peer.vouchFor === undefined && !isSignedBy(peer.certificate, authorities, peer.between))
        end(peer, "untrusted");
  }
}

function end({ socket, certificate, onEnd }: Peer, why: "expired" | "untrusted"): void {
  if (socket.destroyed) return;
  onEnd(certificate, why);
  socket.destroy();
}

/** The other side's certificate, then those that it has shown with it. */
function chainOf(socket: TLSSocket): readonly Certificate[] {
  const chain = new Map<string, Certificate>();
  // Node gives an empty object where there is none, and the last one is its own issuer.
  let shown: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true);
  while (shown?.raw !== undefined) {
    const certificate = shownCertificate(shown.raw);
    if (chain.has(certificate.fingerprint)) break;
    chain.set(certificate.fingerprint, certificate);
    shown = shown.issuerCertificate;
  }
  return [...chain.values()];
}
