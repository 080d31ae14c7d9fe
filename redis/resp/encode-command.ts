/** Encodes a command as a RESP array of bulk strings. */
export function encodeRequest(
  name: string,
  args: readonly string[],
  encoding: "utf8" | "latin1" = "utf8",
): Buffer {
  const words = [name, ...args].map((word) => `$${Buffer.byteLength(word, encoding)}\r\n${word}\r\n`);
  return Buffer.from(`*${words.length}\r\n${words.join("")}`, encoding);
}
