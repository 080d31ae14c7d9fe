import { test } from "node:test";
import { freePort } from "../support/free-port.js";
import { withPodman } from "../support/podman.js";
import { startSourceTier } from "../support/source-tier.js";
import { startTestAgent } from "../support/test-agent.js";

test("real Podman containers start, crash, are replaced and removed, and survive a restart of the API", (t) =>
  withPodman(t, async ({ podman, runServer, serve, socket }) => {
    const { tier, nodesAre, statusHas } = await startSourceTier(
      t,
      "clusters: {web: {type: http, health_checks: [{type: http, url: /health, every: 500ms}]}}",
    );
    const ports = [await freePort(), await freePort(), await freePort()] as const;
    const [first, second, third] = ports.map((port) => `127.0.0.1:${port}`);
    const stopService = serve();
    startTestAgent(
      t,
      tier,
      `agent: {id: a1, dns: false, http: false, sources: [{type: docker, socket: ${socket}}]}`,
    );

    await runServer("one", ports[0], "instance=1");
    await runServer("two", ports[1]);
    await nodesAre(`${first} healthy`, `${second} healthy`);

    await podman("kill", "one");
    await nodesAre(`${first} down`, `${second} healthy`);

    await runServer("one-again", ports[2], "instance=1");
    await nodesAre(`${third} healthy`, `${second} healthy`);

    await stopService();
    await statusHas(/Cannot read source docker:.*Its last list is kept \(2 nodes\)/);
    await podman("rm", "--force", "--time=0", "one", "two");
    await nodesAre(`${third} healthy`, `${second} down`);

    serve();
    await nodesAre(`${third} healthy`);
    await tier.eventually(["status"], ({ out }) => out !== "" && !out.includes("Cannot read source"));

    await podman("rm", "--force", "--time=0", "one-again");
    await nodesAre();
  }));
