# Fills the shared volumes. It runs at every `up`, and keeps existing secrets.
set -eu

# Replaces the target atomically, because running containers may be using it.
publish() { # MODE SOURCE TARGET
  if cmp -s "$2" "$3"; then return; fi
  install -m "$1" "$2" "$3.new"
  sync "$3.new"
  mv -f "$3.new" "$3"
}

duckctl secrets init --dir /secrets/trust
publish 444 /secrets/trust/ca.crt /secrets/agent/ca.crt
publish 400 /secrets/trust/agent-token /secrets/agent/agent-token
# An application that mounts this volume may run as any user.
publish 444 /secrets/trust/password /secrets/auth/password
publish 555 /usr/lib/clusterduck/clusterduck /opt/clusterduck/duck-agent
# The agent runs in the servers' images, which may have only the libraries that apt needs. Those must not be replaced.
for library in $(ldd /usr/lib/clusterduck/clusterduck | grep -o '/[^ ]*'); do
  dpkg --listfiles libc6 libgcc-s1 libstdc++6 | grep -qF "/${library##*/}" ||
    publish 444 "$library" "/opt/clusterduck/${library##*/}"
done
publish 555 /scripts/redis-cli.sh /opt/clusterduck/redis-cli
# This is HAProxy's volume. Its own image has no mount point that user 999 can write to.
mkdir -p /var/lib/clusterduck/haproxy
