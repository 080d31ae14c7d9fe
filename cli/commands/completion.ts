import type { Command } from "commander";
import { Argument } from "commander";

import { completionScript, SHELLS } from "../completion/completion-script.js";
import type { Shell } from "../completion/completion-script.js";
import type { CommandContext } from "./command.js";

export function defineCompletion(completion: Command, { io }: CommandContext): void {
  completion.addArgument(new Argument("<shell>").choices(SHELLS)).action((shell: Shell) => {
    io.out(completionScript(shell));
  });
}
