import { useState } from "preact/hooks";

import { tell } from "../live/ask.js";
import { messageOf } from "../words/message.js";

/** `duckctl nodes add`, for those who may. */
export function AddNode({ cluster }: { readonly cluster: string }) {
  const [answer, setAnswer] = useState("");
  const add = async (form: HTMLFormElement): Promise<void> => {
    const addr = new FormData(form).get("addr") as string;
    try {
      await tell("nodes", { cluster, addr });
      form.reset();
      setAnswer(`Added ${addr}. It enters rotation after it passes its health checks.`);
    } catch (thrown) {
      setAnswer(messageOf(thrown));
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
      <output>{answer}</output>
    </form>
  );
}
