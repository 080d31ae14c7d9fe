import { openConnection } from "./connection.js";
import { explainUnreachable } from "./explain-unreachable.js";
import type { CliIo } from "../io.js";
import { knownWhen } from "../output/known-when.js";
import type { GlobalOptions, Session } from "./session.js";
import { createTierClient } from "./tier-client.js";
import type { OldAnswer } from "./tier-client.js";

/** Opens a session for one command and closes it whatever happens. */
export async function withSession<Result>(
  io: CliIo,
  options: GlobalOptions,
  use: (session: Session) => Promise<Result>,
): Promise<Result> {
  const connection = await openConnection(options, io.env);
  const client = createTierClient(connection, { isStale: options.stale === true, onOld: tellOnce(io) });
  try {
    return await use({
      io,
      format: options.output,
      control: client.control,
      call: { signal: io.signal, timeoutMs: options.timeout },
    });
  } catch (thrown) {
    const { servers } = connection;
    throw explainUnreachable(thrown, { servers, failures: client.failures, timeoutMs: options.timeout });
  } finally {
    client.close();
  }
}

/** Whoever asks while nobody leads had better know how old the answer is; a command may ask several questions. */
function tellOnce(io: CliIo): OldAnswer {
  let isTold = false;
  return (status, reason) => {
    if (!isTold) io.err(`warning: ${reason}\n  showing stale ${knownWhen(status, io)}\n`);
    isTold = true;
  };
}
