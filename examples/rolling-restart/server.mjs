// An HTTP server that reads its release from the file "release" when it starts. Usage: node server.mjs PORT
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const release = readFileSync("release", "utf8").trim();

createServer((_request, response) => {
  response.statusCode = release === "broken" ? 500 : 200;
  response.end(`${release}\n`);
}).listen(Number(process.argv[2]), "127.0.0.1");
