/** A command as Redis reads it: an array of texts, each with its length in bytes. */
export function encodeCommand(
  name: string,
  args: readonly string[],
  encoding: "utf8" | "latin1" = "utf8",
): Buffer {
  const words = [name, ...args].map((word) => `$${Buffer.byteLength(word, encoding)}\r\n${word}\r\n`);
  return Buffer.from(`*${words.length}\r\n${words.join("")}`, encoding);
}
