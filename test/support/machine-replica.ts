import type { Clock } from "../../common/async/clock.js";
import type { AppliedEntry, Replica } from "../../coordinator/replica/replica.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import { StateMachine } from "../../coordinator/state/machine.js";

/** A `Replica` backed by the real state machine but no log: every proposal is committed immediately. */
export function machineReplica(clock: Clock): Replica {
  const machine = new StateMachine();
  const listeners = new Set<(applied: AppliedEntry) => void>();
  return {
    state: machine.view,
    propose: async (command, by, requestId) => {
      const stamped = { atMs: clock.wallMs(), by, command };
      const payload = encodeCommand(requestId === undefined ? stamped : { ...stamped, requestId });
      const applied = machine.apply({ index: machine.view.index + 1, term: 1, payload });
      for (const listener of listeners) listener(applied);
      return { result: applied.result, position: applied.position };
    },
    onApplied: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    onReplaced: () => () => undefined,
    readBarrier: () => Promise.resolve(),
  };
}
