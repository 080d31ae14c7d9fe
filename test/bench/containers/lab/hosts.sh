# Simulated hosts. Each has its own network, mount, PID, UTS, IPC and cgroup namespaces, and no route to the outside.
# In them, the root file system, /sys and the host-wide sysctls are read-only. Their cgroups are children of the caller's.

check() {
  local name path
  [ "$(id -u)" = 0 ] || fail "The drills need root, to create namespaces and cgroups"
  [ -d /sys/fs/cgroup/memory ] || fail "The drills need cgroup v1, and this machine has no v1 memory controller. cgroup v2 is not supported"
  while read -r name path; do
    [ -w "$path" ] || fail "The drills need child cgroups, and $path is not writable"
  done < <(own_cgroups)
  unshare -n -m -p -u -i -C --fork true || fail "The drills need namespaces, and this machine refuses to create them"
}

own_cgroups() { # Prints the name and the caller's folder of each hierarchy.
  local name path
  while IFS=: read -r _ name path; do
    name=${name#name=}
    echo "${name:=unified} /sys/fs/cgroup/$name${path%/}"
  done </proc/self/cgroup
}

make_cgroup() {
  mkdir -p "$1"
  if [ -e "$1/cpuset.cpus" ]; then
    cat "$1/../cpuset.cpus" >"$1/cpuset.cpus"
    cat "$1/../cpuset.mems" >"$1/cpuset.mems"
  fi
}

create_lab() {
  local path
  check
  [ ! -e "$WORK" ] || fail "$WORK exists. Remove the lab first: $SELF $ENGINE down"
  mkdir "$WORK" "$WORK"/{log,tmp}
  own_cgroups | sed "s|\$|/${WORK##*/}|" >"$WORK/cgroups"
  while read -r _ path; do
    make_cgroup "$path"
    # By default a cgroup has the CPU weight of one process, and the lab runs about 20.
    [ ! -e "$path/cpu.shares" ] || echo $((20 * 1024)) >"$path/cpu.shares"
  done <"$WORK/cgroups"
}

down() {
  local init path
  [ -d "$WORK" ] || return 0
  touch "$WORK/cgroups"
  for init in "$WORK"/*/init; do halt "$(basename "${init%/*}")"; done
  while read -r _ path; do
    [ ! -d "$path" ] || await 60 remove_cgroup "$path"
  done <"$WORK/cgroups"
  rm -rf --one-file-system "$WORK"
}

remove_cgroup() { # A host that is still booting has no init file yet, but is already in the lab's cgroup.
  find "$1" -name cgroup.procs -exec grep -hvx 0 {} + | xargs -r kill -9 || true
  find "$1" -depth -type d -delete
}

init_of() { cat "$WORK/$1/init"; }
# The working directory distinguishes the host's init from a process that reuses its ID.
is_running() { [ -s "$WORK/$1/init" ] && [ "/proc/$(init_of "$1")/cwd" -ef "$WORK/$1" ]; }
is_stopped() { ! is_running "$1"; }
need_running() { is_running "$1" || fail "The lab's host $1 is not running"; }

on() { # HOST COMMAND...
  need_running "$1"
  nsenter -t "$(init_of "$1")" -n -m -p -u -i env -C "$PWD" "${LAB_ENV[@]}" "${@:2}"
}

connect() {
  need_running control
  DUCK_LAB_ENGINE=$ENGINE DUCK_LAB_FOLDER=$WORK exec nsenter -t "$(init_of control)" -n "$@"
}

daemon() { "$@" >>"$WORK/log/$(hostname)-$1.log" 2>&1 & }

boot() { # HOST FUNCTION [ARGUMENT]
  mkdir -p "$WORK/$1"
  rm -f "$WORK/$1/init"
  (
    while read -r _ path; do
      make_cgroup "$path/$1"
      echo $BASHPID >"$path/$1/cgroup.procs"
    done <"$WORK/cgroups"
    cd "$WORK/$1"
    exec setsid -f "${LAB_ENV[@]}" unshare -n -m -p -u -i -C --fork --propagation private \
      bash "$SELF" "$ENGINE" _init "$@" </dev/null >>"$WORK/log/$1.log" 2>&1
  )
  await 60 is_running "$1"
}

halt() {
  is_running "$1" || return 0
  kill -9 "$(init_of "$1")"
  await 60 is_stopped "$1"
}

_init() { # HOST FUNCTION [ARGUMENT]: PID 1 of a host.
  local outer_pid
  [ $$ = 1 ] || fail "_init is internal"
  read -r outer_pid _ </proc/self/stat
  isolate_kernel "$1"
  isolate_files "$1"
  hostname "$1"
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_forward
  echo "$outer_pid" >init
  "${@:2}"
  while :; do
    sleep 3600 &
    wait $! || true
  done
}

isolate_kernel() { # HOST: only its own cgroups and network sysctls stay writable.
  local name path
  mount -t proc proc /proc
  mount -t tmpfs -o mode=755 tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  mkdir /run/cgroup
  mount -t tmpfs tmpfs /run/cgroup
  while read -r name path; do
    mkdir "/run/cgroup/$name"
    mount --bind "$path/$1" "/run/cgroup/$name"
  done <"$WORK/cgroups"
  umount -l /sys
  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys
  mount --move /run/cgroup /sys/fs/cgroup
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
}

isolate_files() { # HOST: its /var is in the lab's folder, and survives a power-off.
  local name path
  mount --bind "$WORK" "$WORK"
  cd "$WORK/$1"
  for name in lib log tmp cache; do
    mkdir -p $name
    mount --bind $name /var/$name
  done
  : >resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  mount -o remount,bind,ro /
  # runc needs a writable /tmp. The private one also shows those folders of the real /tmp that the lab uses.
  mkdir /run/tmp
  mount -t tmpfs tmpfs /run/tmp
  while read -r path; do
    mkdir "/run$path"
    mount --rbind "$path" "/run$path"
  done < <(printf '%s\n' "$CHECKOUT" "$WORK" "$TOOLS" "$(realpath "$TOOLS")" | grep -o '^/tmp/[^/]*' | sort -u)
  mount --move /run/tmp /tmp
  cd "$WORK/$1"
  mount --make-rshared /
}
