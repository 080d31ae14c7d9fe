// examples/confirmed-writes/write.mjs
import { Redis } from "ioredis";

const [sentinelPort, ...command] = process.argv.slice(2);
const redis = new Redis({
  sentinels: [{ host: "127.0.0.1", port: Number(sentinelPort) }],
  name: "orders",
  maxRetriesPerRequest: 0, // Resend nothing after a reconnect.
  commandTimeout: 5000,
  socketTimeout: 5000,
}).on("error", (error) => console.error(error.message));

async function writeConfirmed([name, ...args], replicas) {
  const pipeline = redis.pipeline().call(name, args).incr("wait-marker");
  const replies = await pipeline.wait(replicas, 2000).exec();
  return replies.every(([error]) => error === null) && replies.at(-1)[1] >= replicas;
}

console.log((await writeConfirmed(command, 1)) ? "confirmed" : "unknown");
redis.disconnect();
