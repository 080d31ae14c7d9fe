import { createServer } from "node:net";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { formatAddress } from "../../common/model/address.js";
import { listenForTest } from "./listening.js";

/** Starts a minimal SMTP server (RFC 5321, with AUTH from RFC 4954) that collects the mails it receives. */
export async function mailServer(t: Pick<TestContext, "after">, password: string) {
  const mails: string[] = [];
  const login = Buffer.from(`\0duck\0${password}`).toString("base64");
  const server = createServer((socket) => {
    let mail: string[] | null = null;
    const replyTo = (line: string): string => {
      if (/^EHLO/i.test(line)) return "250-test\r\n250 AUTH PLAIN";
      if (/^AUTH/i.test(line)) return line === `AUTH PLAIN ${login}` ? "235 welcome" : "535 wrong";
      if (/^DATA/i.test(line)) mail = [];
      return /^DATA/i.test(line) ? "354 go on" : "250 ok";
    };
    socket.write("220 test\r\n");
    const lines = createInterface({ input: socket, crlfDelay: Infinity }).on("error", () => undefined);
    lines.on("line", (line) => {
      if (mail === null) socket.write(`${replyTo(line)}\r\n`);
      else if (line !== ".") mail.push(line);
      else {
        mails.push(mail.join("\r\n"));
        mail = null;
        socket.write("250 taken\r\n");
      }
    });
  });
  const { address } = await listenForTest(t, server);
  return { server: `smtp://${formatAddress(address)}`, mails };
}
