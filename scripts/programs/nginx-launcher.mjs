/**
 * Shell commands that run an nginx from the cache with its stream module, which an installed nginx loads through /etc.
 * @param {{ binary: string, modules: string }} paths Relative to the cache.
 */
export function nginxLauncher({ binary, modules }) {
  return [
    // Once the system has the module, configurations load that copy, which fits only the system's nginx.
    "for folder in /usr/lib/nginx/modules /usr/lib64/nginx/modules; do",
    '  [ -e "$folder/ngx_stream_module.so" ] && exec /usr/sbin/nginx "$@"',
    "done",
    // nginx uses only its last -g, so that one repeats the caller's directives.
    "given= previous=",
    'for argument; do [ "$previous" = -g ] && given=$argument; previous=$argument; done',
    `exec "$cache/${binary}" -e stderr "$@" -g "load_module \\"$cache/${modules}/ngx_stream_module.so\\"; $given"`,
  ];
}
