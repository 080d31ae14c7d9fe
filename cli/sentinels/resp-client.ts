/** A connection from duckctl to a Sentinel or a Redis server, whose errors name their cause. */
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import type { TlsOption } from "../../common/config/checks/common-options.js";
import { ClusterduckError, messageOf, invalidArgument, systemError } from "../../common/errors.js";
import { transportReason } from "../../common/grpc/transport-error.js";
import type { TransportReason } from "../../common/grpc/transport-error.js";
import { parseAddress } from "../../common/model/address.js";
import { loadClientTls } from "../../common/tls/client-options.js";
import { SAVE_SENTINEL_ACL } from "../../common/redis/save-hints.js";
import type { RedisLogin } from "./logins.js";

const REPLY_TIMEOUT_MS = 3_000;
const TIMED_OUT = Symbol("timed out");

export type RespTarget = { readonly address: string; readonly tls: TlsOption; readonly login: RedisLogin };

export interface RespClient {
  /** @throws ClusterduckError COMMAND_FAILED on an error reply or a timeout */
  send(command: string, ...args: readonly string[]): Promise<unknown>;
  onMessage(listener: (text: string) => void): void;
  close(): void;
}

/** Connects and logs in. It never reconnects. @throws ClusterduckError */
export async function openClient(
  kind: "Sentinel" | "Redis",
  { address, tls, login }: RespTarget,
): Promise<RespClient> {
  const target = parseAddress(address);
  if (target.kind === "unix") throw invalidArgument(`${kind} address ${address}`, "HOST:PORT");
  const material = await loadClientTls(tls, target);
  const redis = new Redis(target.port, target.host, {
    ...(material === undefined ? {} : { tls: material }),
    protocol: 2,
    disableClientInfo: true,
    lazyConnect: true,
    enableReadyCheck: false,
    retryStrategy: () => null,
    // The deadline of the first command covers connecting.
    connectTimeout: 0,
    disconnectTimeout: 0,
    maxRetriesPerRequest: 0,
  });
  let socketError: Error | undefined;
  redis.on("error", (error: Error) => (socketError ??= error));
  const send: RespClient["send"] = async (command, ...args) => {
    try {
      const reply = await raceDeadline(
        systemClock,
        REPLY_TIMEOUT_MS,
        redis.call(command.toLowerCase(), ...args),
        TIMED_OUT,
      );
      if (reply === TIMED_OUT) throw systemError("ETIMEDOUT", "Command timed out");
      return reply;
    } catch (cause) {
      const isReply = cause instanceof Error && cause.name === "ReplyError";
      const error = isReply ? cause : (socketError ?? cause);
      // The reply to an unknown command repeats the arguments, which may include a password.
      const detail = messageOf(error).replace(/, with args .*/, "");
      const failure = isReply
        ? `rejected ${command === "SENTINEL" ? `SENTINEL ${args[0]}` : command}`
        : "does not respond";
      const hint =
        REPLY_HINTS.find(([pattern]) => pattern.test(detail))?.[1] ??
        (isReply ? `Check the log of this ${kind}` : connectionHint(transportReason(error), tls));
      throw new ClusterduckError("COMMAND_FAILED", `${kind} ${address} ${failure}: ${detail}`, {
        cause,
        hint,
      });
    }
  };
  const { username, password } = login;
  if (password !== undefined)
    await send("AUTH", ...(username === undefined ? [] : [username]), password).catch((thrown: unknown) => {
      if (/without any password configured|no password is set/.test(errorReplyOf(thrown))) return;
      redis.disconnect();
      throw thrown;
    });
  return {
    send,
    onMessage: (listener) => void redis.on("message", (_channel: string, text: string) => listener(text)),
    close: () => redis.disconnect(),
  };
}

/** Sends one command on a connection of its own. */
export async function sendOnce(
  kind: "Sentinel" | "Redis",
  target: RespTarget,
  command: string,
  ...args: readonly string[]
): Promise<unknown> {
  const client = await openClient(kind, target);
  return client.send(command, ...args).finally(() => client.close());
}

/** The server's error reply behind an error of `send`. Empty if the server did not reply. */
export function errorReplyOf(thrown: unknown): string {
  const cause = thrown instanceof Error ? thrown.cause : undefined;
  return cause instanceof Error && cause.name === "ReplyError" ? cause.message : "";
}

export function isAccessDenied(thrown: unknown): boolean {
  return /^(NOAUTH|WRONGPASS|NOPERM|ERR invalid password)/.test(errorReplyOf(thrown));
}

const REPLY_HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /^NOAUTH/,
    "It needs a password. Pass --sentinel-conf FILE, with the password in requirepass or sentinel-pass. A hash in a user line is not enough",
  ],
  [
    /^(WRONGPASS|ERR invalid password)/,
    "The user or password is wrong. Pass the current file of this Sentinel with --sentinel-conf FILE, which can be repeated",
  ],
  [
    /^NOPERM/,
    `Its ACL forbids the command. Run \`ACL SETUSER NAME +sentinel +info\`. ${SAVE_SENTINEL_ACL}. Or name another user with sentinel-user and sentinel-pass in --sentinel-conf FILE`,
  ],
  [/\bDENIED\b/, "It runs in protected mode. Give it a password, or run duckctl on its host"],
  [/max number of clients/, "Close some of its clients, or raise its maxclients"],
  [/Protocol error/, "Another kind of server listens on this port. Sentinel's default port is 26379"],
];

const TLS_HINTS: Partial<Record<TransportReason, string>> = {
  certificateExpired: "Renew the expired certificate",
  certificateRefused: "It requires a client certificate from its CA. Pass --tls-cert FILE and --tls-key FILE",
  wrongHost:
    "Unlike Redis, clusterduck verifies host names. Pass --tls-server-name NAME with a name from the certificate",
};

function connectionHint(reason: TransportReason, tls: TlsOption): string {
  if (reason === "unknownHost")
    return "The host name does not resolve here. Check it, or run duckctl on a Sentinel's host";
  if (reason === "refused") return "Check the address, and that the Sentinel is running";
  if (reason === "silent")
    return `Check that the process is not stopped, and that no firewall blocks this host${tls === false ? "" : ". A port without TLS does not respond to TLS either"}`;
  if (tls === false) return "If it uses TLS, pass --sentinel-conf FILE, or --tls with --tls-ca FILE";
  return (
    TLS_HINTS[reason] ??
    "Check that this port uses TLS, and that --tls-ca, --tls-cert and --tls-key are correct"
  );
}
