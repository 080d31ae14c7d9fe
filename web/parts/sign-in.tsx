import { useRef, useState } from "preact/hooks";

import { tell } from "../live/ask.js";
import { session } from "../live/store.js";
import { messageOf } from "../words/message.js";
import { Command } from "./command.js";

/** Where nobody may look without saying who they are. */
export function SignIn() {
  return (
    <main>
      <h1>Sign in to clusterduck</h1>
      <TokenForm />
    </main>
  );
}

/** Who looks at the page, and the way to be somebody else. */
export function Who() {
  const dialog = useRef<HTMLDialogElement>(null);
  const { name, role } = session.value;
  const signOut = async (): Promise<void> => {
    await tell("session", {}, "DELETE").catch(() => undefined);
    location.reload();
  };
  if (role !== "guest") {
    return (
      <button
        type="button"
        class="quiet"
        title={`${name} is signed in as ${role}`}
        onClick={() => void signOut()}
      >
        sign out
      </button>
    );
  }
  return (
    <>
      <button type="button" class="quiet" onClick={() => dialog.current?.showModal()}>
        sign in
      </button>
      <dialog ref={dialog} aria-labelledby="sign-in-title">
        <h2 id="sign-in-title">Sign in to clusterduck</h2>
        <TokenForm />
        <p>
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
        </p>
      </dialog>
    </>
  );
}

/** For a phone, once in thirty days. */
function TokenForm() {
  const [problem, setProblem] = useState("");
  const signIn = async (form: HTMLFormElement): Promise<void> => {
    try {
      await tell("session", { code: new FormData(form).get("code") });
      location.reload();
    } catch (thrown) {
      setProblem(messageOf(thrown));
    }
  };
  return (
    <>
      <form
        class="tools"
        onSubmit={(event) => {
          event.preventDefault();
          void signIn(event.currentTarget);
        }}
      >
        <input
          name="code"
          type="password"
          required
          autocomplete="current-password"
          aria-label="Access token"
          placeholder="access token"
        />
        <button type="submit">Sign in</button>
      </form>
      {problem !== "" && <p role="alert">{problem}</p>}
      <p>
        To create an access token: <Command text="duckctl access create NAME --role viewer" />
      </p>
      <p>
        To sign in without a token, run this on the coordinator's host: <Command text="duckctl dashboard" />
      </p>
    </>
  );
}
