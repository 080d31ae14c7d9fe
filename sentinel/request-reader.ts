/** Splits the bytes of one connection into commands: RESP arrays, and inline commands such as `PING\r\n`. */
import { messageOf } from "../common/errors.js";
import { splitArguments } from "../redis/resp/split-arguments.js";
import { ReplyReader } from "../redis/resp/reply-reader.js";

const COMMAND_BYTES_MAX = 64 * 1024;
const ASTERISK = 0x2a;
const LF = 0x0a;

/** The complete commands in order. After a `problem`, nothing more may be read. */
type Requests = { readonly commands: readonly (readonly string[])[]; readonly problem: string | null };

export function createRequestReader(): (bytes: Buffer) => Requests {
  let commands: (readonly string[])[] = [];
  let inline = "";
  const reader = new ReplyReader((command) => {
    reader.resetLimit();
    if (Array.isArray(command) && command.length > 0) commands.push(command.map(String));
  }, COMMAND_BYTES_MAX);

  /** A command can end only at a line end, so that is where the other form may begin. Returns the problem. */
  const readLine = (line: Buffer): string | null => {
    if (inline === "" && (line[0] === ASTERISK || !reader.isBetween)) {
      reader.push(line);
      return null;
    }
    inline += line.toString("latin1");
    if (inline.length > COMMAND_BYTES_MAX) return "too big inline request";
    if (line.at(-1) !== LF) return null;
    const words = splitArguments(Buffer.from(inline, "latin1").toString());
    inline = "";
    if (words === null) return "unbalanced quotes in request";
    if (words.length > 0) commands.push(words);
    return null;
  };

  return (bytes) => {
    commands = [];
    let problem: string | null = null;
    try {
      for (let start = 0; start < bytes.length && problem === null;) {
        const end = bytes.indexOf(LF, start) + 1 || bytes.length;
        problem = readLine(bytes.subarray(start, end));
        start = end;
      }
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    return { commands, problem };
  };
}
