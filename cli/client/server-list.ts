import { createGrpcClient } from "../../common/grpc/client.js";
import type { GrpcClient } from "../../common/grpc/client.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { ConnectionSettings } from "./connection-settings.js";

export type Fields = Record<string, unknown>;
/** @param name The method's name in the generated client. */
type Call<Result> = (name: string, request: Fields, options?: CallOptions) => Result;
type Method<Result> = (request: Fields, options?: CallOptions) => Result;

/** One call's position in the server list. Requests go to the current server until `next` is called. */
export type ServerCursor = {
  readonly send: Call<Promise<unknown>>;
  /** Like `send`, but does not update the preferred server or the recorded failures. */
  readonly peek: Call<Promise<unknown>>;
  readonly stream: Call<AsyncIterable<unknown>>;
  readonly next: () => void;
};

/** The coordinators' addresses and gRPC clients. The server that responded last is tried first. */
export class ServerList {
  readonly #connection: ConnectionSettings;
  readonly #clients = new Map<string, GrpcClient<typeof ControlService>>();
  /** The latest error from each server, by address. */
  readonly failures = new Map<string, unknown>();
  /** Index of the server to try first. Indexes wrap around the server list. */
  preferred = 0;

  constructor(connection: ConnectionSettings) {
    this.#connection = connection;
  }

  get count(): number {
    return this.#connection.servers.length;
  }

  /** Each call gets its own cursor, so that concurrent calls do not make each other skip a server. */
  createCursor(index: number = this.preferred): ServerCursor {
    let at = index;
    const peek: ServerCursor["peek"] = (name, request, options) =>
      (this.#ensureClient(at)[name] as Method<Promise<unknown>>)(request, options);
    return {
      peek,
      send: async (name, request, options) => {
        try {
          const response = await peek(name, request, options);
          this.#recordSuccess(at);
          return response;
        } catch (thrown) {
          this.failures.set(this.#address(at), thrown);
          throw thrown;
        }
      },
      stream: (name, request, options) => this.#stream(at, name, request, options),
      next: () => void at++,
    };
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }

  async *#stream(at: number, name: string, request: Fields, options?: CallOptions): AsyncIterable<unknown> {
    let hasReceived = false;
    try {
      for await (const response of (this.#ensureClient(at)[name] as Method<AsyncIterable<unknown>>)(
        request,
        options,
      )) {
        if (!hasReceived) this.#recordSuccess(at);
        hasReceived = true;
        yield response;
      }
    } catch (thrown) {
      this.failures.set(this.#address(at), thrown);
      throw thrown;
    }
  }

  #recordSuccess(at: number): void {
    this.preferred = at;
    this.failures.delete(this.#address(at));
  }

  #address(at: number): string {
    const { servers } = this.#connection;
    return servers[at % servers.length] ?? "";
  }

  #ensureClient(at: number): Fields {
    const address = this.#address(at);
    const client = this.#clients.get(address) ?? createGrpcClient(ControlService, address, this.#connection);
    this.#clients.set(address, client);
    return client.call;
  }
}
