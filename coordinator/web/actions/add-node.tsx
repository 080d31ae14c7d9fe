import { useState } from "preact/hooks";

import { apiSend } from "../live/api.js";
import { hasRole } from "../live/store.js";
import { Confirm } from "./confirm.js";
import { DialogButton } from "./dialogs.js";
import { nodeCommandLine } from "./node-request.js";

/** Renders nothing if the user may not add a node to this cluster. */
export function AddNodeButton({ cluster }: { readonly cluster: string }) {
  if (!hasRole("operator", cluster)) return null;
  return <DialogButton label="Add node" dialog={<AddNodeDialog cluster={cluster} />} />;
}

function AddNodeDialog({ cluster }: { readonly cluster: string }) {
  const [addr, setAddr] = useState("");
  const run = async (): Promise<string> => {
    await apiSend("nodes", { cluster, addr });
    return `${addr} was added to ${cluster}.`;
  };
  return (
    <Confirm
      title={`Add a node to ${cluster}`}
      verb="Add node"
      command={nodeCommandLine({ cluster, addr: addr || "ADDR" }, "nodes add")}
      run={run}
    >
      <p>The node enters rotation after it passes its health checks.</p>
      <label>
        Address
        <input
          required
          placeholder="host:port, [v6]:port or unix:/path"
          autocomplete="off"
          onInput={({ currentTarget }) => setAddr(currentTarget.value.trim())}
        />
      </label>
    </Confirm>
  );
}
