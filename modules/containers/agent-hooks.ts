import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";
import type { AgentCore, AgentHooks } from "../../agent/module.js";
import { tryOr } from "../../common/errors.js";
import { watchContainers } from "./docker.js";

/** The names that Docker and Podman give to the interfaces of their bridge networks. */
const CONTAINER_BRIDGE = /^(docker0|br-[0-9a-f]{12}|(cni-)?podman\d+)$/;

export function agentContainerHooks({ config }: AgentCore): AgentHooks {
  let bridges = containerBridgeAddresses();
  return {
    watchSource: (source, context) => {
      assert(source.type === "docker", "a module gets only sources of its type");
      return watchContainers(source, context);
    },
    // Bridges come and go whenever containers are deployed, so their addresses wait for the next hello.
    transientAddresses: () => {
      const earlier = bridges;
      bridges = containerBridgeAddresses();
      return config().sources.some(({ type }) => type === "docker") ? [...earlier, ...bridges] : [];
    },
  };
}

/** The host's addresses on the bridge networks of containers. Empty if they cannot be read. */
function containerBridgeAddresses(): readonly string[] {
  return Object.entries(tryOr(networkInterfaces, {})).flatMap(([name, entries = []]) =>
    CONTAINER_BRIDGE.test(name) ? entries.map(({ address }) => address) : [],
  );
}
