import { useState } from "preact/hooks";

import { apiErrorText, apiSend } from "../live/api.js";

/** A form for `duckctl nodes add`. */
export function AddNode({ cluster }: { readonly cluster: string }) {
  const [feedback, setFeedback] = useState("");
  const add = async (form: HTMLFormElement): Promise<void> => {
    const addr = new FormData(form).get("addr") as string;
    try {
      await apiSend("nodes", { cluster, addr });
      form.reset();
      setFeedback(`Added ${addr}. It enters rotation after it passes its health checks.`);
    } catch (thrown) {
      setFeedback(apiErrorText(thrown));
    }
  };
  return (
    <form
      class="tools"
      onSubmit={(event) => {
        event.preventDefault();
        void add(event.currentTarget);
      }}
    >
      <input name="addr" required aria-label="Address of a new node" placeholder="10.0.0.1:8080" />
      <button type="submit">Add node</button>
      <output>{feedback}</output>
    </form>
  );
}
