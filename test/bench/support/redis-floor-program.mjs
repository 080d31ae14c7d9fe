/**
 * The least that Node.js needs for the traffic of three coordinators and an agent. It parses nothing and decides nothing.
 * Usage: member PORT [FOLLOWER_PORT...], or: agent MEMBER_PORTS PRIMARY_PORTS REPLICA_PORTS, each separated by commas.
 */
import { connect as connectHttp2, createServer } from "node:http2";
import { connect } from "node:net";

const [role, ...args] = process.argv.slice(2);
const MESSAGE = Buffer.alloc(40);
const SAMPLE = Buffer.from("INFO replication persistence keyspace\r\n");
const CHECK = Buffer.from("PING\r\nROLE\r\nINFO\r\n");

function openStream(port) {
  return connectHttp2(`http://127.0.0.1:${port}`).request({ ":method": "POST" }).resume();
}

if (role === "member") {
  const server = createServer().on("stream", (stream) => {
    stream.respond({ ":status": 200 });
    stream.on("data", () => stream.write(MESSAGE));
  });
  server.listen(Number(args[0]), "127.0.0.1", () => process.stdout.write("ready\n"));
  const followers = args.slice(1).map(openStream);
  if (followers.length > 0) setInterval(() => followers.forEach((stream) => stream.write(MESSAGE)), 100);
} else {
  const [members, primaries, replicas] = args.map((list) => list.split(",").map(Number));
  const onread = { buffer: Buffer.alloc(65_536), callback: () => true };
  const open = (port) => connect({ host: "127.0.0.1", port, noDelay: true, onread });
  const [streams, servers, upstreams] = [
    members.map(openStream),
    [...primaries, ...replicas].map(open),
    primaries.map(open),
  ];
  const beatsPerSample = Math.min(3, Math.ceil(servers.length / 100));
  let beat = 0;
  setInterval(() => {
    beat++;
    servers.forEach((socket, at) => (beat + at) % beatsPerSample === 0 && socket.write(SAMPLE));
    if (beat % 3 === 0) upstreams.forEach((socket) => socket.write(SAMPLE));
    streams.forEach((stream) => stream.write(MESSAGE));
  }, 300);
  const checked = [...primaries, ...replicas].map(open);
  setInterval(() => checked.forEach((socket) => socket.write(CHECK)), 1_000);
  process.stdout.write("ready\n");
}
