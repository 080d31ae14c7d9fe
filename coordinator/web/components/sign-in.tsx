import { useState } from "preact/hooks";

import type { Role } from "../../../common/auth/roles.js";
import { callerName } from "../../../common/display/incident-text.js";
import { closeDialog, openDialog } from "../actions/dialogs.js";
import { apiErrorText, apiSend } from "../live/api.js";
import { session } from "../live/store.js";
import { CliCommand } from "./cli-command.js";

/** Replaces the whole UI if the coordinator does not allow anonymous viewing. */
export function SignIn() {
  return (
    <main class="card sign-in">
      <h1>Sign in to clusterduck</h1>
      <TokenForm />
    </main>
  );
}

/** The current user, with a button to sign in or out. */
export function SessionButton() {
  const { name, role } = session.value;
  const signOut = async (): Promise<void> => {
    await apiSend("session", {}, "DELETE").catch(() => undefined);
    location.reload();
  };
  return (
    <p class="session">
      <span>{role === "guest" ? "Read-only" : `${callerName(name)} (${role})`}</span>
      <button type="button" onClick={role === "guest" ? openSignIn : () => void signOut()}>
        {role === "guest" ? "Sign in" : "Sign out"}
      </button>
    </p>
  );
}

/** Replaces content that the user's role does not allow. */
export function NeedsRole({ role, what }: { readonly role: Role; readonly what: string }) {
  return (
    <p class="tools empty">
      To see {what}, you need the {role} role for all clusters.
      <button type="button" onClick={openSignIn}>
        Sign in
      </button>
    </p>
  );
}

function openSignIn(): void {
  openDialog(
    <div class="sign-in">
      <h2 id="dialog-title">Sign in to clusterduck</h2>
      <TokenForm />
      <p>
        <button type="button" onClick={closeDialog}>
          Cancel
        </button>
      </p>
    </div>,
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
          placeholder="Access token"
        />
        <button type="submit" class="primary">
          Sign in
        </button>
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
