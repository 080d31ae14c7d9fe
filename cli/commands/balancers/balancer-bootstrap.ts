import { hostname } from "node:os";
import { Option } from "commander";

import { ClusterduckError } from "../../../common/errors.js";
import { formatAddress, parseAddress } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import { findControlSocket } from "../../../common/net/local-socket.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { DEFAULT_TLS_FOLDER } from "../../../common/tls/files.js";
import { readSelectedContext, resolveTlsConfig } from "../../client/connection-settings.js";
import { envoyBootstrap } from "./envoy-bootstrap.js";
import type { GlobalOptions } from "../../client/session.js";
import { parseTlsName } from "../../input/options.js";
import type { DuckctlCommand } from "../command.js";

type BootstrapOptions = GlobalOptions & { readonly id: string; readonly tls?: string };

/** `duckctl balancers bootstrap`: prints the file with which an Envoy connects to the coordinators. */
export function defineBootstrap(bootstrap: DuckctlCommand): void {
  bootstrap
    .argument("<balancer>")
    .description("print an Envoy bootstrap file that lists all coordinators")
    .addOption(
      new Option("--id <proxy>", "the proxy name of this Envoy")
        .default(hostname(), "this host's name")
        .argParser(parseTlsName),
    )
    .option(
      "--tls <directory>",
      `the certificate directory on Envoy's host (default with TLS: ${DEFAULT_TLS_FOLDER})`,
    )
    .sessionAction(async ({ io, control, call }, name: string) => {
      const options = bootstrap.optsWithGlobals<BootstrapOptions>();
      const [balancer] = (await control.listBalancers({ name }, call)).balancers;
      if (balancer?.type !== "envoy") {
        const problem = balancer === undefined ? "it does not exist" : `its type is ${balancer.type}`;
        throw new ClusterduckError(
          balancer === undefined ? "NOT_FOUND" : "INVALID_ARGUMENT",
          `Cannot print an Envoy bootstrap file for load balancer ${JSON.stringify(name)}: ${problem}`,
          { hint: "duckctl balancers list" },
        );
      }
      // Older coordinators leave `deliver` empty, and support only ADS for Envoy.
      if (balancer.deliver !== "ads" && balancer.deliver !== "") {
        throw new ClusterduckError(
          "INVALID_ARGUMENT",
          `Load balancer ${JSON.stringify(name)} needs no bootstrap file: start Envoy with the file in its "path" setting`,
        );
      }
      const { coordinators } = await control.listCoordinators({}, call);
      const addresses = coordinators.flatMap(({ address }) =>
        address === "" ? [] : [parseAddress(address)],
      );
      // A coordinator only listens on a non-loopback address if it uses TLS.
      const needsTls =
        addresses.some((address) => address.kind === "tcp" && !isLoopbackHost(address.host)) ||
        resolveTlsConfig(options, io.env, await readSelectedContext(options, io.env)) !== null;
      const tlsFolder = options.tls ?? (needsTls ? DEFAULT_TLS_FOLDER : null);
      io.out(
        envoyBootstrap({
          balancer: name,
          proxy: options.id,
          coordinators: addresses.map((address) =>
            tlsFolder === null ? localXdsAddress(address) : formatAddress(address),
          ),
          admin: balancer.admin === "" ? null : balancer.admin,
          tlsFolder,
        }),
      );
    });
}

/** Without TLS, xDS is served on a Unix socket only: any local user could read it from a TCP port. */
function localXdsAddress(address: Address): string {
  const path = findControlSocket(address);
  return path === null ? formatAddress(address) : `unix:${path}`;
}
