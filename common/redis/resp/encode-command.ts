/** Encodes a command as a RESP array of bulk strings. */
export function encodeRequest(name: string, args: readonly string[]): Buffer {
  const bulkStrings = [name, ...args].map((part) => `$${Buffer.byteLength(part)}\r\n${part}\r\n`);
  return Buffer.from(`*${bulkStrings.length}\r\n${bulkStrings.join("")}`);
}
