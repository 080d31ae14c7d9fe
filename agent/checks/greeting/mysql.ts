/**
 * Completes the handshake of MySQL and MariaDB. They block a host after `max_connect_errors` broken handshakes, but do
 * not count a denied login. Source: "Connection Phase" in MySQL's protocol documentation.
 */
import type { ProbeFinding } from "../check.js";
import { hostNotAllowed, PASSED, type Reading } from "./dialogue.js";

type Packet = { readonly sequence: number; readonly payload: Buffer };

const HEADER_BYTES = 4;
/** The first byte of a packet from the server. */
const OK = 0x00;
const HANDSHAKE = 0x0a;
const AUTH_SWITCH = 0xfe;
const ERROR = 0xff;
const COM_QUIT = 0x01;
/** CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_SECURE_CONNECTION and CLIENT_PLUGIN_AUTH. */
const CAPABILITIES = 0x1 | 0x200 | 0x8000 | 0x8_0000;
const UTF8 = 33;

const TOO_MANY_CONNECTIONS = 1040;
const HOST_IS_BLOCKED = 1129;
const HOST_NOT_ALLOWED = 1130;
const PACKETS_OUT_OF_ORDER = 1156;
/** With `require_secure_transport`, no account would help. */
const TLS_REQUIRED = 3159;

/** MariaDB and MySQL 5.7 log every denial. Later versions log a deprecation warning for some client hosts, chosen at random. */
const DENIED: ProbeFinding = {
  outcome: "passed",
  warnings: [
    "MySQL denies the check's logins, which can fill its error log. Create an account without a password or privileges, and set mysql_user in the check",
  ],
};

/** Logs in as `user` without a password, and quits if the server accepts that. */
export function readMysql(received: Buffer, user: string): Reading {
  if (received.length <= HEADER_BYTES) return "incomplete";
  const isGreeting =
    received.readUInt16LE(2) === 0 && [HANDSHAKE, ERROR].includes(received[HEADER_BYTES] ?? 0);
  if (!isGreeting) return "unknown";
  const [greeting, ...responses] = packetsOf(received);
  if (greeting === undefined) return "incomplete";
  if (greeting.payload[0] === ERROR) return readRefusal(greeting.payload);
  if (!/^\n\d+\.\d/.test(greeting.payload.toString("latin1"))) return "unknown";
  const replies = [packet(1, login(user))];
  for (const { sequence, payload } of responses) {
    if (payload[0] === OK) return { replies: [...replies, packet(0, Buffer.of(COM_QUIT))], finding: PASSED };
    if (payload[0] === ERROR) return { replies, finding: findingOfLogin(payload) };
    replies.push(packet(sequence + 1, emptyPassword(payload)));
  }
  return { replies, finding: null };
}

function readRefusal(payload: Buffer): Reading {
  const { code, message } = errorOf(payload);
  if (code < 1000 || !/^[ -~]{4}/.test(message)) return "unknown";
  const detail = `MySQL error ${code}: ${message}`;
  return { replies: [], finding: findingOfRefusal(code, detail) };
}

function findingOfRefusal(code: number, detail: string): ProbeFinding {
  if (code === HOST_NOT_ALLOWED) return hostNotAllowed(detail);
  if (code === TOO_MANY_CONNECTIONS) return { outcome: "degraded", reason: "connectionLimit", detail };
  // The server may well serve the hosts that send it traffic, and it usually blocks the observers of all nodes together.
  if (code === HOST_IS_BLOCKED) return { outcome: "inconclusive", reason: "auth", detail };
  return { outcome: "failed", reason: "notServing", detail };
}

/** A denied login is the expected response. */
function findingOfLogin(payload: Buffer): ProbeFinding {
  const { code, message } = errorOf(payload);
  const detail = `MySQL error ${code}: ${message}`;
  if (code === TOO_MANY_CONNECTIONS) return { outcome: "degraded", reason: "connectionLimit", detail };
  // The responses of MariaDB and MySQL to a PROXY header that they do not accept.
  if (code === HOST_NOT_ALLOWED || code === PACKETS_OUT_OF_ORDER)
    return { outcome: "failed", reason: "protocol", detail };
  return code === TLS_REQUIRED ? PASSED : DENIED;
}

function errorOf(payload: Buffer): { readonly code: number; readonly message: string } {
  const code = payload.length < 3 ? 0 : payload.readUInt16LE(1);
  return { code, message: payload.toString("utf8", 3).replace(/^#\w{5}/, "") };
}

function login(user: string): Buffer {
  const fixed = Buffer.alloc(32);
  fixed.writeUInt32LE(CAPABILITIES, 0);
  fixed.writeUInt32LE(0xff_ff, 4);
  fixed.writeUInt8(UTF8, 8);
  return Buffer.concat([fixed, Buffer.from(`${user}\0\0mysql_native_password\0`)]);
}

/** The server picks any of its authentication plugins for an unknown user. A wrong length is a broken handshake. */
function emptyPassword(request: Buffer): Buffer {
  const plugin = request[0] === AUTH_SWITCH ? request.toString("latin1", 1).split("\0")[0] : "";
  if (plugin === "client_ed25519") return Buffer.alloc(64, 0xff);
  return Buffer.alloc(plugin === "mysql_native_password" ? 0 : 1);
}

function packetsOf(bytes: Buffer): readonly Packet[] {
  const packets: Packet[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + HEADER_BYTES + bytes.readUIntLE(at, 3);
    if (end > bytes.length) break;
    packets.push({ sequence: bytes.readUInt8(at + 3), payload: bytes.subarray(at + HEADER_BYTES, end) });
    at = end;
  }
  return packets;
}

function packet(sequence: number, payload: Buffer): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUIntLE(payload.length, 0, 3);
  header.writeUInt8(sequence % 256, 3);
  return Buffer.concat([header, payload]);
}
