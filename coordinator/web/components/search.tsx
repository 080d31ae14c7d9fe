import { useSignal } from "@preact/signals";

import { closeDialog, openDialog } from "../actions/dialogs.js";
import { nodes, status } from "../live/store.js";
import { pathTo } from "../route.js";
import { navigate, pagePath } from "../router.js";

const RESULTS_MAX = 12;

export function openSearch(): void {
  openDialog(<Search />);
}

/** Finds clusters, nodes and agents by substring. */
function Search() {
  const query = useSignal("");
  const results = search(query.value);
  return (
    <form
      class="find"
      onSubmit={(event) => {
        event.preventDefault();
        if (results[0] === undefined) return;
        closeDialog();
        navigate(results[0].path);
      }}
    >
      <h2 id="dialog-title">Search</h2>
      <input
        type="search"
        aria-label="Cluster, node or agent"
        placeholder="Cluster, node or agent"
        value={query.value}
        onInput={({ currentTarget }) => (query.value = currentTarget.value)}
      />
      <ul>
        {results.map(({ path, name, kind }) => (
          <li key={path}>
            <a href={path} onClick={closeDialog}>
              {name} <span class="quiet">{kind}</span>
            </a>
          </li>
        ))}
      </ul>
      {results.length === 0 && <p class="empty">Nothing matches.</p>}
    </form>
  );
}

type Result = { readonly path: string; readonly name: string; readonly kind: string };

function search(text: string): readonly Result[] {
  const query = text.trim().toLowerCase();
  const { clusters = [], agents = [] } = status.value ?? {};
  const matches = (each: string): boolean => each.toLowerCase().includes(query);
  const keys = [...nodes.value].filter(([key]) => matches(key)).slice(0, RESULTS_MAX);
  return [
    ...clusters
      .filter(({ name }) => matches(name))
      .map(({ name }) => ({ name, kind: "cluster", path: pathTo({ cluster: name }) })),
    ...keys.map(([name, node]) => ({ name, kind: "node", path: pathTo(node.peek()) })),
    ...agents
      .filter(({ id, host }) => matches(`${id} ${host}`))
      .map(({ id }) => ({ name: id, kind: "agent", path: pagePath("agents", { filter: id }) })),
  ].slice(0, RESULTS_MAX);
}
