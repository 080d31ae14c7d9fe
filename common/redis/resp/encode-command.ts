/** A command's name and arguments. Its strings must be ASCII. */
export type BinaryCommand = readonly (Buffer | string | number)[];

/** Longer arguments are sent without a copy. */
const INLINE_BYTES_MAX = 4_096;

/** Encodes a command as a RESP array of bulk strings. */
export function encodeRequest(name: string, args: readonly string[]): Buffer {
  const bulkStrings = [name, ...args].map((part) => `$${Buffer.byteLength(part)}\r\n${part}\r\n`);
  return Buffer.from(`*${bulkStrings.length}\r\n${bulkStrings.join("")}`);
}

/** Encodes commands with binary arguments. Returns the buffers to write, in order. */
export function encodePipeline(commands: readonly BinaryCommand[]): readonly Buffer[] {
  const buffers: Buffer[] = [];
  let text = "";
  for (const command of commands) {
    text += `*${command.length}\r\n`;
    for (const part of command) {
      if (typeof part === "object" && part.length > INLINE_BYTES_MAX) {
        buffers.push(Buffer.from(`${text}$${part.length}\r\n`, "latin1"), part);
        text = "\r\n";
        continue;
      }
      const inline = typeof part === "object" ? part.toString("latin1") : String(part);
      text += `$${inline.length}\r\n${inline}\r\n`;
    }
  }
  return [...buffers, Buffer.from(text, "latin1")];
}
