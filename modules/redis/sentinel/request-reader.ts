/** Splits the bytes of one connection into commands: RESP arrays, and inline commands such as `PING\r\n`. */
import { messageOf } from "../../../common/errors.js";
import { splitArguments } from "../../../common/redis/resp/split-arguments.js";
import { ReplyReader } from "../../../common/redis/resp/reply-reader.js";

const COMMAND_BYTES_MAX = 64 * 1024;
const ASTERISK = 0x2a;
const LF = 0x0a;
const LF_ALONE = Buffer.from("\n");
const CRLF = Buffer.from("\r\n");

/** The complete commands in order. After a `problem`, nothing more may be read. */
type Requests = { readonly commands: readonly (readonly string[])[]; readonly problem: string | null };

export function createRequestReader(): (bytes: Buffer) => Requests {
  let commands: (readonly string[])[] = [];
  let inline = "";
  const reader = new ReplyReader((command) => {
    reader.resetLimit();
    if (Array.isArray(command) && command.length > 0) commands.push(command.map(String));
  }, COMMAND_BYTES_MAX);

  const isResp = (firstByte: number | undefined): boolean =>
    inline === "" && (firstByte === ASTERISK || !reader.isIdle);

  /** Reads one line as RESP or inline; the form can change only at a line end. Returns a protocol error, or null. */
  const readLine = (line: Buffer): string | null => {
    if (isResp(line[0])) {
      reader.push(line);
      return null;
    }
    inline += line.toString("latin1");
    if (inline.length > COMMAND_BYTES_MAX) return "too big inline request";
    if (line.at(-1) !== LF) return null;
    const argv = splitArguments(Buffer.from(inline, "latin1").toString());
    inline = "";
    if (argv === null) return "unbalanced quotes in request";
    if (argv.length > 0) commands.push(argv);
    return null;
  };

  return (bytes) => {
    commands = [];
    let problem: string | null = null;
    try {
      for (let start = 0; start < bytes.length && problem === null;) {
        // RESP lines end with CRLF. Splitting them at every LF would copy the unfinished line each time.
        // An LF at the start may complete a CR from the previous chunk.
        const lineEnd = isResp(bytes[start]) && !(start === 0 && bytes[0] === LF) ? CRLF : LF_ALONE;
        const found = bytes.indexOf(lineEnd, start);
        const end = found === -1 ? bytes.length : found + lineEnd.length;
        problem = readLine(bytes.subarray(start, end));
        start = end;
      }
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    return { commands, problem };
  };
}
