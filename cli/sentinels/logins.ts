import { splitArguments } from "../../redis/resp/split-arguments.js";

/** The credentials in sentinel.conf. No Sentinel command reveals them. */
export type Logins = {
  /** For connecting to the Sentinels. */
  readonly sentinel: { readonly username?: string; readonly password?: string };
  /** For the Redis servers, by primary name. The keys are the option names of `SENTINEL SET`. */
  readonly redis: Readonly<Record<string, { readonly "auth-user"?: string; readonly "auth-pass"?: string }>>;
};

export function loginsIn(text: string): Logins {
  let sentinel: Logins["sentinel"] = {};
  const redis: Record<string, Logins["redis"][string]> = {};
  for (const [first = "", second = "", third = "", fourth = ""] of directivesIn(text)) {
    const key = first.toLowerCase() === "sentinel" ? second.toLowerCase() : first.toLowerCase();
    if (key === "requirepass") sentinel = { ...sentinel, password: second };
    else if (key === "sentinel-pass") sentinel = { ...sentinel, password: third };
    else if (key === "sentinel-user") sentinel = { ...sentinel, username: third };
    else if (key === "auth-pass" || key === "auth-user") redis[third] = { ...redis[third], [key]: fourth };
  }
  return { sentinel, redis };
}

/** The directives of a Redis configuration file, each as its name and arguments. */
export function directivesIn(text: string): readonly (readonly string[])[] {
  return text.split("\n").flatMap((line) => {
    const words = line.trim().startsWith("#") ? null : splitArguments(line);
    return words === null || words.length === 0 ? [] : [words];
  });
}
