/** Every two seconds, and after a promotion, each Sentinel publishes a hello on all servers that it monitors. */
import type { CheckConfig } from "../config/checks/index.js";
import { endpointLoader } from "./endpoint.js";
import { RedisConnection } from "./resp/connection.js";
import { ReplyError } from "./resp/reply-reader.js";
import { joinAddress } from "./role.js";

export const HELLO_CHANNEL = "__sentinel__:hello";

export type SentinelHello = {
  readonly sentinel: string;
  /** The address of the primary according to that Sentinel. */
  readonly primary: string;
  /** Rises with every failover, so the highest one is the newest. */
  readonly epoch: number;
};

export type HelloListener = {
  readonly addr: string;
  readonly checks: readonly CheckConfig[];
  readonly onHello: (hello: SentinelHello) => void;
  readonly signal: AbortSignal;
};

/** Subscribes to the hellos on one server until `signal` aborts, the connection is lost, or the server denies it. */
export function listenToSentinels(listener: HelloListener): Promise<"stopped" | "lost" | "denied"> {
  const { addr, checks, onHello, signal } = listener;
  return new Promise((resolve) => {
    const connection = new RedisConnection(endpointLoader(checks, addr), () => end("lost"));
    const onAbort = (): void => end(connection.isOpen ? "stopped" : "lost");
    const end: typeof resolve = (result) => {
      signal.removeEventListener("abort", onAbort);
      connection.destroy();
      resolve(result);
    };
    const onMessage = (text: string): void => {
      const hello = parseHello(text);
      if (hello !== null) onHello(hello);
    };
    const onEnded = (thrown: unknown): void =>
      end(thrown instanceof ReplyError && !thrown.message.startsWith("BUSY") ? "denied" : "lost");
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort);
    connection
      .open()
      .then(() => connection.subscribe(HELLO_CHANNEL, onMessage).catch(onEnded))
      .catch(() => end("lost"));
  });
}

/** The fields are the Sentinel's host, port, ID and epoch, then the primary's name, host, port and epoch. */
const HELLO = /^([\w.:%-]{1,255}),(\d{1,5}),\w+,\d+,[^,]+,([\w.:%-]{1,255}),(\d{1,5}),(\d+)$/;

/** Null for anything else, because any client can publish on the channel. */
function parseHello(text: string): SentinelHello | null {
  const match = HELLO.exec(text);
  if (match === null) return null;
  const [, host, port, primaryHost, primaryPort, epoch] = match;
  return {
    sentinel: joinAddress(host, port),
    primary: joinAddress(primaryHost, primaryPort),
    epoch: Number(epoch),
  };
}
