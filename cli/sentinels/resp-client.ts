/** A connection from duckctl to a Sentinel or a Redis server, whose errors name their cause. */
import { systemClock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import type { TlsOption } from "../../common/config/checks/common-options.js";
import { ClusterduckError, messageOf, invalidArgument, systemError } from "../../common/errors.js";
import { transportReason } from "../../common/grpc/transport-error.js";
import type { TransportReason } from "../../common/grpc/transport-error.js";
import { parseAddress } from "../../common/model/address.js";
import { loadClientTls } from "../../common/tls/client-options.js";
import { ConnectionError } from "../../common/redis/resp/connection-error.js";
import { RedisConnection } from "../../common/redis/resp/connection.js";
import type { RedisEndpoint } from "../../common/redis/resp/connection.js";
import { ReplyError } from "../../common/redis/resp/reply-reader.js";
import { SAVE_SENTINEL_ACL } from "../../common/redis/save-hints.js";
import type { RedisLogin } from "./logins.js";

const REPLY_TIMEOUT_MS = 3_000;
/** SENTINEL MASTERS has about 1 KiB per primary. */
const REPLY_BYTES_MAX = 64 * 2 ** 20;
const TIMED_OUT = Symbol("timed out");

export type RespTarget = { readonly address: string; readonly tls: TlsOption; readonly login: RedisLogin };

export interface RespClient {
  /** @throws ClusterduckError COMMAND_FAILED on an error reply or a timeout */
  send(command: string, ...args: readonly string[]): Promise<unknown>;
  /** Resolves when the server has confirmed the subscription. @throws as `send` */
  subscribe(channel: string, onMessage: (text: string) => void): Promise<unknown>;
  close(): void;
}

/** Connects and logs in. It never reconnects. @throws ClusterduckError */
export async function openClient(
  kind: "Sentinel" | "Redis",
  { address, tls, login }: RespTarget,
): Promise<RespClient> {
  const target = parseAddress(address);
  if (target.kind === "unix") throw invalidArgument(`${kind} address ${address}`, "HOST:PORT");
  const endpoint: RedisEndpoint = {
    address: target,
    tls: await loadClientTls(tls, target),
    skipsHandshake: true,
    username: undefined,
    passwords: [],
    database: 0,
    isBrief: true,
  };
  const connection = new RedisConnection(
    () => Promise.resolve(endpoint),
    () => undefined,
    REPLY_BYTES_MAX,
  );
  const request = async (name: string, start: () => Promise<unknown>): Promise<unknown> => {
    try {
      // The deadline of the first command covers connecting.
      const reply = await raceDeadline(
        systemClock,
        REPLY_TIMEOUT_MS,
        connection.open().then(start),
        TIMED_OUT,
      );
      if (reply === TIMED_OUT) throw systemError("ETIMEDOUT", "Command timed out");
      return reply;
    } catch (cause) {
      const isReply = cause instanceof ReplyError;
      const error = cause instanceof ConnectionError ? (cause.cause ?? cause) : cause;
      // The reply to an unknown command repeats the arguments, which may include a password.
      const detail = messageOf(error).replace(/, with args .*/, "");
      const failure = isReply ? `rejected ${name}` : "does not respond";
      const hint =
        REPLY_HINTS.find(([pattern]) => pattern.test(detail))?.[1] ??
        (isReply ? `Check the log of this ${kind}` : connectionHint(transportReason(error), tls));
      throw new ClusterduckError("COMMAND_FAILED", `${kind} ${address} ${failure}: ${detail}`, {
        cause,
        hint,
      });
    }
  };
  const send: RespClient["send"] = (command, ...args) =>
    request(command === "SENTINEL" ? `SENTINEL ${args[0]}` : command, () => connection.send(command, args));
  const { username, password } = login;
  if (password !== undefined)
    await send("AUTH", ...(username === undefined ? [] : [username]), password).catch((thrown: unknown) => {
      if (/without any password configured|no password is set/.test(errorReplyOf(thrown))) return;
      connection.destroy();
      throw thrown;
    });
  return {
    send,
    subscribe: (channel, onMessage) =>
      request(
        "SUBSCRIBE",
        () =>
          new Promise<void>(
            (resolve, reject) => void connection.subscribe(channel, onMessage, resolve).catch(reject),
          ),
      ),
    close: () => connection.destroy(),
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
  return cause instanceof ReplyError ? cause.message : "";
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
  [
    /Protocol error|not valid Redis protocol/,
    "Another kind of server listens on this port. Sentinel's default port is 26379",
  ],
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
