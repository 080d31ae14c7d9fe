/** A custom load balancer type: renders a Caddy configuration that routes /NAME/ to the nodes of cluster NAME. */
export const apiVersion = 1;

/** @type {import("clusterduck/extension").ProxyKind<{ listen: string }>} */
export const proxyKind = {
  options({ listen = ":8080" }) {
    if (typeof listen !== "string") throw new Error('listen must be an address, such as ":8080"');
    return { listen };
  },

  render(clusters, { options }) {
    const routes = Object.values(clusters).map(({ name, active }) => ({
      match: [{ path: [`/${name}/*`] }],
      handle: [{ handler: "reverse_proxy", upstreams: active.map(({ addr }) => ({ dial: addr })) }],
    }));
    const servers = { clusterduck: { listen: [options.listen], routes } };
    return `${JSON.stringify({ apps: { http: { servers } } }, null, 2)}\n`;
  },
};
