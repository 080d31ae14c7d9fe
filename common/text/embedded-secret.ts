/** Each pattern ends where its secret begins. A `$VAR` reference is not a secret. */
const SECRET_PREFIXES = [
  /:\/\/(?=[^/\s:@]*:[^/\s@$]+@)/,
  /authorization["']?\s*:\s*(?!(?:\w+\s+)?\$)(?=[^\s"'])/,
  /(?:passw(?:or)?d|secret|token|api[_-]?key)(?:=["']?|"\s*:\s*")(?=[^\s"'$&])/,
  // HAProxy directives. A password hash also starts with "$".
  /\b(?:stats[ \t]+auth|insecure-password|user[ \t]+\S+[ \t]+(?:groups[ \t]+\S+[ \t]+)?password|tcp-check[ \t]+send[ \t]+["']?auth\\?)[ \t]+(?=\S)(?!(?:[^\s:]+:)?\$\{\w+\}["']?(?:\s|$))/,
  // A header that HAProxy or nginx sets, unless its value is a variable or a sample expression.
  /(?:(?:set|add)[-_]header|\bhdr)[ \t]+["']?[\w-]{0,40}(?:auth|token|secret|key|passw|cookie)[\w-]{0,40}["']?[ \t]+(?=\S)(?!["']?(?:\w+\\? )?(?:%\[|\$\w|\$\{\w+\})|""|'')/,
  // Traefik labels.
  /\.(?:(?:basic|digest)auth\.users|authorization)=(?=\S)/,
];

/** A secret embedded in a URL, request body, shell command or load balancer directive. */
export const EMBEDDED_SECRET = new RegExp(SECRET_PREFIXES.map(({ source }) => source).join("|"), "i");
