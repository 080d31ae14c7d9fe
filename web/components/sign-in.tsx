import { useRef, useState } from "preact/hooks";

import { apiErrorText, apiSend } from "../live/api.js";
import { session } from "../live/store.js";
import { CliCommand } from "./cli-command.js";

/** Replaces the whole UI if the coordinator does not allow anonymous viewing. */
export function SignIn() {
  return (
    <main>
      <h1>Sign in to clusterduck</h1>
      <TokenForm />
    </main>
  );
}

/** The sign-in or sign-out button in the header. */
export function SessionButton() {
  const dialog = useRef<HTMLDialogElement>(null);
  const { name, role } = session.value;
  const signOut = async (): Promise<void> => {
    await apiSend("session", {}, "DELETE").catch(() => undefined);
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

/** Signs in with an access token, for devices without duckctl such as a phone. */
function TokenForm() {
  const [problem, setProblem] = useState("");
  const signIn = async (form: HTMLFormElement): Promise<void> => {
    try {
      await apiSend("session", { code: new FormData(form).get("code") });
      location.reload();
    } catch (thrown) {
      setProblem(apiErrorText(thrown));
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
        To create an access token: <CliCommand text="duckctl access create NAME --role viewer" />
      </p>
      <p>
        To sign in without a token, run this on the coordinator's host:{" "}
        <CliCommand text="duckctl dashboard" />
      </p>
    </>
  );
}
