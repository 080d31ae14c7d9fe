/** A custom trigger action: sends the addresses of the nodes in rotation to another program's HTTP API. */
export const apiVersion = 1;

/** @type {import("clusterduck/extension").Action<{ url: string }>} */
export const action = {
  options({ url }) {
    if (typeof url !== "string" || !URL.canParse(url))
      throw new Error("url is missing: set it to the router's URL");
    return { url };
  },

  async run(event, { options, signal }) {
    const answer = await fetch(options.url, {
      method: "PUT",
      // A retry has the same run id, so the router can ignore duplicates.
      headers: { "content-type": "application/json", "idempotency-key": event.run },
      body: JSON.stringify({ [event.cluster]: event.activeAddrs }),
      signal,
    });
    if (!answer.ok) throw new Error(`${options.url} returned status ${answer.status}`);
    console.log(`addresses sent: ${event.activeAddrs.length}`);
  },
};
