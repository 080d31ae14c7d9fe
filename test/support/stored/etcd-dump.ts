/** Dumps and loads etcd's keys as JSON, through its HTTP gateway. Unlike data files, a dump works with any version. */

/** Keys and values are base64, revisions are decimal. */
type Key = {
  readonly key: string;
  readonly value?: string;
  readonly mod_revision: string;
  readonly lease?: string;
};
export type EtcdDump = { readonly header: { readonly revision: string }; readonly kvs: readonly Key[] };

const EVERYTHING = { key: btoa("\0"), range_end: btoa("\0") };

/** Keys with a lease are left out, because they expire when their coordinator stops. */
export async function dumpEtcd(endpoint: string): Promise<EtcdDump> {
  const { header, kvs } = (await call(endpoint, "range", EVERYTHING)) as EtcdDump;
  return { header: { revision: header.revision }, kvs: kvs.filter(({ lease }) => lease === undefined) };
}

/** Fills an empty etcd. Every key gets its original revision, because coordinators derive their terms from revisions. */
export async function loadEtcd(endpoint: string, { header, kvs }: EtcdDump): Promise<void> {
  const filler = { key: btoa("filler"), value: "" };
  for (let revision = 2; revision <= Number(header.revision); revision++) {
    const keys = [filler, ...kvs.filter((each) => Number(each.mod_revision) === revision)];
    await call(endpoint, "txn", { success: keys.map(({ key, value }) => ({ request_put: { key, value } })) });
  }
}

async function call(endpoint: string, method: string, request: object): Promise<unknown> {
  const response = await fetch(`http://${endpoint}/v3/kv/${method}`, {
    method: "POST",
    body: JSON.stringify(request),
  });
  if (!response.ok) throw new Error(`etcd refused ${method}: ${await response.text()}`);
  return response.json();
}
