import { name, sentinels, write } from "./writer.mjs";

const { createSentinel } = await import(process.argv[2]);
const client = createSentinel({
  name,
  sentinelRootNodes: sentinels,
  replicaPoolSize: Number(process.argv[3]),
});
client.on("error", () => undefined);
await client.connect();
await write((key) => client.get(key).then(() => client.set(key, "1")));
