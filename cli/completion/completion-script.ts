import { Argument } from "commander";
import type { CommandContext, DuckctlCommand } from "../commands/command.js";

export const SHELLS = ["bash", "zsh", "fish"] as const;
export type Shell = (typeof SHELLS)[number];

/*
 * Each script runs `duckctl __complete -- WORDS` with the words up to the cursor. The last word is the one being typed,
 * and may be empty. The output has one `word<TAB>description` per line.
 */
const SCRIPTS: Readonly<Record<Shell, string>> = {
  // Bash splits words at colons, which addresses contain. So the script splits the line at whitespace itself, and
  // strips everything up to the last colon from each candidate.
  bash: `_duckctl() {
  local line="\${COMP_LINE:0:COMP_POINT}" word prefix
  local -a words
  read -ra words <<< "$line"
  [[ "$line" == *[[:space:]] ]] && words+=("")
  word="\${words[\${#words[@]}-1]}"
  prefix=""
  [[ "$word" == *:* && "$COMP_WORDBREAKS" == *:* ]] && prefix="\${word%:*}:"
  COMPREPLY=()
  while IFS=$'\\t' read -r candidate _; do
    COMPREPLY+=("\${candidate#"$prefix"}")
  done < <(duckctl __complete -- "\${words[@]:1}" 2>/dev/null)
}
complete -o default -F _duckctl duckctl
`,
  zsh: `#compdef duckctl
_duckctl() {
  local -a candidates
  local word description
  while IFS=$'\\t' read -r word description; do
    candidates+=("\${word//:/\\\\:}:$description")
  done < <(duckctl __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)
  _describe 'duckctl' candidates || _files
}
# When zsh autoloads this file from fpath, the first completion runs it as a function.
if [[ "\${funcstack[1]}" == _duckctl ]]; then _duckctl "$@"; else compdef _duckctl duckctl; fi
`,
  fish: `function __duckctl_complete
  set -l words (commandline -opc) (commandline -ct)
  duckctl __complete -- $words[2..-1] 2>/dev/null
end
complete -c duckctl -f -a '(__duckctl_complete)'
`,
};

export function completionScript(shell: Shell): string {
  return SCRIPTS[shell];
}

export function defineCompletion(completion: DuckctlCommand, { io }: CommandContext): void {
  completion
    .addArgument(new Argument("<shell>", "the shell that loads the script").choices(SHELLS))
    .action((shell: Shell) => {
      io.out(completionScript(shell));
    });
}
