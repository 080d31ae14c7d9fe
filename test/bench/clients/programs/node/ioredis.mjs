import { Redis } from "ioredis";
import { name, sentinels, write } from "./writer.mjs";

const client = new Redis({ sentinels, name });
client.on("error", () => undefined);
await write((key) => client.set(key, "1"));
