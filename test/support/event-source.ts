import type { CloudEvent } from "../../common/events/cloud-event.js";

/** One log entry, as `/api/v1/events` streams it. */
export type StreamedChange = {
  readonly index: number;
  readonly events: readonly CloudEvent[];
  readonly nodes: readonly { readonly addr: string; readonly overlay: string }[];
};

/** Yields the changes after log index `since` from a coordinator's server-sent events, until the stream closes. */
export async function* readChanges(http: string, since: number): AsyncGenerator<StreamedChange> {
  const headers = { accept: "text/event-stream", "last-event-id": String(since) };
  const { body, status } = await fetch(`http://${http}/api/v1/events`, { headers });
  if (body === null || status !== 200) throw new Error(`${http} answers ${status}`);
  let text = "";
  for await (const chunk of body.pipeThrough(new TextDecoderStream())) {
    const messages = `${text}${chunk}`.split("\n\n");
    // Keep the incomplete last message for the next chunk. As in browsers, it is dropped if the stream closes.
    text = messages.pop() ?? "";
    for (const message of messages) {
      const [, data] = /^id: \d+\nevent: change\ndata: (.*)$/.exec(message) ?? [];
      if (data !== undefined) yield JSON.parse(data) as StreamedChange;
    }
  }
}
