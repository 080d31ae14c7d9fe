/** Filter controls. Each keeps its value in a query parameter, which the page reads with `queryParameter`. */
import { clusterNames } from "../live/store.js";
import { queryParameter, setQueryParameter } from "../router.js";

type FilterProps = { readonly parameter: string; readonly label: string };
type SelectProps = FilterProps & { readonly options: readonly (readonly [string, string])[] };

export function TextFilter({ parameter, label }: FilterProps) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={queryParameter(parameter)}
      onInput={({ currentTarget }) => setQueryParameter(parameter, currentTarget.value)}
    />
  );
}

/** `options` are pairs of a value and its label. Start with the value "", which means no filter. */
export function SelectFilter({ parameter, label, options }: SelectProps) {
  const chosen = queryParameter(parameter);
  const isListed = options.some(([value]) => value === chosen);
  return (
    <select
      aria-label={label}
      value={chosen}
      onChange={({ currentTarget }) => setQueryParameter(parameter, currentTarget.value)}
    >
      {[...options, ...(isListed ? [] : [[chosen, chosen]])].map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
}

/** Selects a cluster with the query parameter `cluster`. */
export function ClusterFilter() {
  const names = [...clusterNames.value].map((name) => [name, name] as const);
  return <SelectFilter parameter="cluster" label="Cluster" options={[["", "All clusters"], ...names]} />;
}
