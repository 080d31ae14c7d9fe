import { createSentinel } from "redis";
import { name, sentinels, write } from "./writer.mjs";

const client = createSentinel({ name, sentinelRootNodes: sentinels });
client.on("error", () => undefined);
await client.connect();
await write((key) => client.set(key, "1"));
