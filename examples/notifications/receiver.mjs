// A stand-in for a chat webhook: prints the text of each notification that it receives.
// Usage: node examples/notifications/receiver.mjs PORT
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const server = createServer((request, response) => {
  void json(request).then(({ text }) => {
    process.stdout.write(`${text}\n`);
    response.end();
  });
});
server.listen(Number(process.argv[2]), "127.0.0.1");
