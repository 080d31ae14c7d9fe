# Debian 13 hosts c1 to c4 (10.0.0.1 to 10.0.0.4) with systemd as PID 1, on a bridge that has no route to the outside.
# Each has its own network, mount, PID, UTS, IPC and cgroup namespaces, and its cgroup is a child of the caller's.
# The hosts see /proc/sys and /sys read-only, and cannot set the clock or load modules.

SUITE=trixie
IMAGE=$TOOLS/systemd-$SUITE
DROPPED=-sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog,-audit_control,-audit_read,-mac_admin,-mac_override,-wake_alarm,-block_suspend

own_cgroup() {
  local path
  path=$(sed -n 's/^0:://p' /proc/self/cgroup)
  echo "$(findmnt -n -t cgroup2 -o TARGET | head -n 1)${path%/}"
}

check() {
  [ "$(id -u)" = 0 ] || fail "The drills need root, to create namespaces and cgroups"
  findmnt -t cgroup2 >/dev/null || fail "The systemd drills need cgroup v2, and this machine has not mounted it"
  [ -w "$(own_cgroup)" ] || fail "The drills need child cgroups, and $(own_cgroup) is not writable"
  unshare -n -m -p -u -i -C --fork true || fail "The drills need namespaces, and this machine refuses to create them"
}

cgroup_of() { echo "$(cat "$WORK/cgroup")/$1"; }
init_of() { cat "$WORK/$1/init"; }
# The cgroup distinguishes the host's init from a process that reuses its ID.
is_running() {
  [ -s "$WORK/$1/init" ] && [ -e "/proc/$(init_of "$1")/exe" ] &&
    grep -qs "^0::.*/${WORK##*/}/$1\(/\|$\)" "/proc/$(init_of "$1")/cgroup"
}
is_stopped() { ! is_running "$1"; }
await-off() { await 240 is_stopped "$1"; }
at_bridge() { nsenter -t "$(init_of control)" -n "$@"; }

start_in_cgroup() { # NAME COMMAND...
  mkdir -p "$WORK/$1" "$(cgroup_of "$1")"
  rm -f "$WORK/$1/init"
  (
    echo $BASHPID >"$(cgroup_of "$1")/cgroup.procs"
    exec setsid -f "${LAB_ENV[@]}" "${@:2}" </dev/null >>"$WORK/log/$1.log" 2>&1
  )
  await 60 is_running "$1"
}

up() {
  check
  [ ! -e "$WORK" ] || fail "$WORK exists. Remove the lab first: $SELF $ENGINE down"
  mkdir "$WORK" "$WORK"/{log,tmp,share}
  echo "$(own_cgroup)/${WORK##*/}" >"$WORK/cgroup"
  start_in_cgroup control unshare -n bash -c 'echo $$ >"$0"; exec sleep infinity' "$WORK/control/init"
  at_bridge sh -ec 'ip link add br0 address 02:00:00:00:00:fe type bridge; ip address add 10.0.0.254/24 dev br0; ip link set br0 up; ip link set lo up'
}

load() { cp "$1"/*.deb "$WORK/share/"; }

remove_cgroup() {
  [ -d "$1" ] || return 0
  find "$1" -name cgroup.procs -exec grep -hvx 0 {} + | xargs -r kill -9 || true
  find "$1" -depth -type d -delete
}

down() {
  [ -d "$WORK" ] || return 0
  [ ! -s "$WORK/cgroup" ] || await 60 remove_cgroup "$(cat "$WORK/cgroup")"
  rm -rf --one-file-system "$WORK"
}

power-off() { # HOST: the cable first, so that no other host is told.
  at_bridge ip link delete "$1" 2>/dev/null || true
  await 60 remove_cgroup "$(cgroup_of "$1")"
}

erase() {
  power-off "$1"
  rm -rf --one-file-system "${WORK:?}/$1"
}

power-on() { # HOST: returns when systemd starts. The disk is blank the first time.
  local disk=$WORK/$1/disk number=${1#c}
  [[ $1 = c[1-4] ]] || fail "The lab has no host $1"
  is_stopped "$1" || return 0
  power-off "$1"
  if [ ! -d "$disk" ]; then
    mkdir -p "$WORK/$1"/{disk/etc/network,scratch,root}
    echo "$1" >"$disk/etc/hostname"
    tr -d - </proc/sys/kernel/random/uuid >"$disk/etc/machine-id"
    printf '127.0.0.1 localhost\n127.0.1.1 %s\n::1 localhost\n' "$1" >"$disk/etc/hosts"
    printf 'auto lo eth0\niface lo inet loopback\niface eth0 inet static\n  address 10.0.0.%s/24\n' "$number" >"$disk/etc/network/interfaces"
  fi
  start_in_cgroup "$1" unshare -n -m -p -u -i -C --fork --propagation private bash "$SELF" "$ENGINE" _init "$1" "$(init_of control)"
}

_init() { # HOST BRIDGE_PID: PID 1 of a host, until systemd takes over.
  local folder=$WORK/$1 root=$WORK/$1/root outer_pid name
  [ $$ = 1 ] || fail "_init is internal"
  read -r outer_pid _ </proc/self/stat
  ip link add eth0 address "02:00:00:00:00:0${1#c}" type veth peer name "$1" netns "/proc/$2/ns/net"
  nsenter --net="/proc/$2/ns/net" ip link set "$1" master br0 up
  # Mount options cannot hold every character that the image's path may contain.
  ln -sfn "$IMAGE" "$folder/image"
  mount -t overlay overlay -o "lowerdir=$folder/image,upperdir=$folder/disk,workdir=$folder/scratch" "$root"
  mount -t proc proc "$root/proc"
  mount -t tmpfs -o mode=755 tmpfs "$root/run"
  for name in sys sysrq-trigger irq bus fs; do
    [ ! -e "$root/proc/$name" ] || mount --bind -o ro "$root/proc/$name" "$root/proc/$name"
  done
  cat /proc/sys/kernel/random/uuid >"$root/run/boot_id"
  mount --bind "$root/run/boot_id" "$root/proc/sys/kernel/random/boot_id"
  mount -t sysfs -o ro sysfs "$root/sys"
  mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
  mount -t tmpfs -o mode=755 tmpfs "$root/dev"
  for name in null zero full random urandom tty; do cp -a "/dev/$name" "$root/dev/"; done
  mkdir "$root/dev/pts" "$root/dev/shm"
  mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
  ln -s pts/ptmx "$root/dev/ptmx"
  mount -t tmpfs tmpfs "$root/dev/shm"
  mount --bind -o ro "$WORK/share" "$root/mnt"
  exec 3>"$folder/init"
  cd "$root"
  pivot_root . media
  hash -r
  umount -l /media
  mount --make-rshared /
  echo "$outer_pid" >&3
  exec 3>&- setpriv --bounding-set "$DROPPED" env -i container=other /lib/systemd/systemd
}

on() { # HOST COMMAND...: as in a login shell of root.
  is_running "$1" || fail "The lab's host $1 is not running"
  mkdir -p "$(cgroup_of "$1")/login"
  echo $$ >"$(cgroup_of "$1")/login/cgroup.procs"
  exec nsenter -t "$(init_of "$1")" -n -m -p -u -i -C setpriv --bounding-set "$DROPPED" \
    env -i -C /root PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 TERM=dumb DEBIAN_FRONTEND=noninteractive "${@:2}"
}

connect() {
  is_running control || fail "The lab is not running"
  DUCK_LAB_ENGINE=$ENGINE DUCK_LAB_FOLDER=$WORK exec nsenter -t "$(init_of control)" -n "$@"
}

# Downloads a minimal Debian. What the production pages install waits in a local repository, so that each host uses apt.
image() {
  local unit file
  [ ! -e "$IMAGE" ] || return 0
  echo "Downloading Debian into $IMAGE ..." >&2
  rm -rf --one-file-system "$IMAGE.new"
  mkdir -p "$TOOLS"
  unshare -m mmdebstrap --quiet --mode=root --variant=apt --dpkgopt=force-unsafe-io \
    --include=systemd-sysv,dbus,ifupdown,iproute2,procps \
    --customize-hook='mkdir -p "$1/srv/debs/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qq -o Dir::Cache::Archives="$1/srv/debs" install --download-only redis-server haproxy curl libatomic1' \
    "$SUITE" "$IMAGE.new"
  cd "$IMAGE.new"
  for file in srv/debs/*.deb; do
    dpkg-deb --field "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "${file##*/}" "$(stat -c %s "$file")" "$(sha256sum <"$file" | cut -d' ' -f1)"
  done >srv/debs/Packages
  echo 'deb [trusted=yes] file:/srv/debs ./' >etc/apt/sources.list
  rm -f var/lib/dbus/machine-id etc/resolv.conf
  for unit in apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer console-getty.service getty@.service \
    systemd-sysctl.service systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-modules-load.service dev-hugepages.mount; do
    ln -sf /dev/null "etc/systemd/system/$unit"
  done
  mv "$IMAGE.new" "$IMAGE"
}
