# Runs one step of the story in a guest with systemd. /mnt/files holds the results of test/install/build.
# usage: bash test/install/steps.sh STEP [COMMAND]...     the commands of the manual's section
# shellcheck shell=bash
set -Eeuo pipefail
shopt -s inherit_errexit
exec 2>&1 </dev/null
trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2; journalctl --no-pager -n 30 >&2' ERR
export DEBIAN_FRONTEND=noninteractive
step=$1 manual=("${@:2}")
volumes=(files disk pvc-1) # NFS, iSCSI and encrypted NFS
capability='"volume_capability": {"mount": {}, "access_mode": {"mode": 1}}'

# next runs the next command of the manual, and rest runs all remaining commands.
next() {
  echo "\$ ${manual[0]}"
  eval "${manual[0]}"
  manual=("${manual[@]:1}")
}
rest() { while ((${#manual[@]})); do next; done; }

# not inverts a status. Unlike !, it triggers set -e.
not() { ! "$@"; }
call() { /root/bin/csi-call --timeout 10m "csi.v1.$1" "{${2:-}}"; }
pid() { systemctl show --value -p MainPID "$1"; }
keys() { cat /var/lib/tarn/master.key /etc/tarn/kms.keys | sha256sum; }

wait-for-boot() {
  local end=$((SECONDS + 600))
  until systemctl -q is-active multi-user.target; do ((SECONDS < end)); sleep 3; done
}

wait-for-tarn() {
  local end=$((SECONDS + 600))
  until [[ $(call Identity/Probe || true) = *true* ]]; do ((SECONDS < end)); sleep 1; done
}

# state prints everything that a demo could leave behind or damage.
state() {
  zfs list -H -o name
  grep -E 'tarn|tank|/srv' /proc/mounts /var/lib/nfs/etab || true
  shopt -s nullglob
  printf '%s\n' /tmp/tarn* /run/tarn.locks/instance* /etc/exports.d/* /{etc,var/lib}/iscsi/{ifaces,nodes}/* \
    /sys/class/iscsi_session/* /sys/kernel/config/target/{iscsi/iqn*,core/iblock_*/*/}
  pgrep -f 'tarn serve' || true
}

# leaves-nothing COMMAND... runs a demo and keeps its output in /root/out.
leaves-nothing() {
  local before
  before=$(state)
  "$@" >/root/out 2>&1 || { cat /root/out; false; }
  cat /root/out
  grep -q '^ok .*nothing is left' /root/out
  diff <(echo "$before") <(state)
}

mount-volume() {
  local request
  request="\"volume_id\": \"tank/$1\", $capability, \"staging_target_path\": \"/srv/$1.stage\", $(<"/root/$1.context")"
  mkdir -p "/srv/$1.stage"
  call Node/NodeStageVolume "$request"
  call Node/NodePublishVolume "$request, \"target_path\": \"/srv/$1\""
}

# volumes-work copies a file within each volume, bypassing the page cache.
volumes-work() {
  for v in "${volumes[@]}"; do
    dd if="/srv/$v/data" of="/srv/$v/copy" bs=64k iflag=direct conv=fsync status=none
    cmp /root/data "/srv/$v/copy"
  done
}

# speed-up-reloads disables what makes systemd's reloads slow under emulation. Package scripts reload often.
speed-up-reloads() {
  mkdir -p /etc/systemd/system-generators
  for generator in /lib/systemd/system-generators/systemd-*; do : >"/etc/${generator#/lib/}"; done
  systemctl --no-reload -q mask systemd-logind dbus.socket dbus
  systemctl stop systemd-logind dbus.socket dbus
}

prepare-the-storage-host() {
  wait-for-boot
  speed-up-reloads
  cp -r /mnt/files/bin /root/
  manual=("${manual[@]//ata-DISK-1/virtio-disk0}")
  manual=("${manual[@]//ata-DISK-2/virtio-disk1}")
  # apt installed these packages when the image was built. Compiling ZFS again would take hours under emulation.
  for package in linux-headers-amd64 zfs-dkms; do
    grep -qx "$package" "$TARN_TREE/hack/vm/packages"
    manual[0]=${manual[0]/ $package / }
  done
  # The section shows two ways to create the parent.
  while ((${#manual[@]})); do
    next
    if [ -d /tank/csi ]; then zfs destroy tank/csi; fi
  done
}

prepare-the-nodes() {
  echo GenerateName=yes >/etc/iscsi/initiatorname.iscsi # the package created this file, but the image omits it
  rest
}

# The package must bring back the servers that it recommends.
keep-only-zfs() {
  systemctl stop iscsid.socket iscsid nfs-server
  dpkg --purge nfs-kernel-server open-iscsi
  not /root/bin/tarn demo >/root/out 2>&1
  grep 'apt install nfs-kernel-server' /root/out
}

without-kubernetes() {
  cd /mnt/files/first
  next
  ls /usr/share/man/man8/tarn{,-init}.8.gz /usr/share/man/man5/tarn.yaml.5.gz /usr/share/bash-completion/completions/tarn
  tarn init --yes --dry-run
  not test -e /tank/csi -o -e /var/lib/tarn
  next <<<$'\n' # accept both offers
  leaves-nothing next
  not grep ^skip /root/out
}

repeat-init() {
  local before
  before=$(pid tarn; cat /etc/tarn/tarn.yaml /var/lib/tarn/master.key)
  tarn init --pool tank --address 192.0.2.1 | grep -v ^OK
  [ "$before" = "$(pid tarn; cat /etc/tarn/tarn.yaml /var/lib/tarn/master.key)" ]
}

add-nodes() { rest; }

with-systemd() {
  rest
  sed -i '/^#kms:/,/^$/s/^#//' /etc/tarn/tarn.yaml
  systemctl restart tarn
  wait-for-tarn
}

# Only `tarn init` has written the settings, and the volume has no parameter.
defaults-are-safe() {
  not runuser -u nobody -- ls /tank/csi
  nft list ruleset | grep 'dport.* 2049'
  call Controller/CreateVolume "\"name\": \"plain\", \"volume_capabilities\": [${capability#*:}]"
  call Controller/DeleteVolume '"volume_id": "tank/plain"'
  tarn trash list | grep tank/plain
  tarn trash empty --yes
}

write-volumes() {
  local -A parameters=([files]='"protocol": "nfs"' [disk]='"protocol": "iscsi"' [pvc-1]='"encryption": "on"')
  local node created published
  node=$(call Node/NodeGetInfo | jq .node_id)
  head -c 64k /dev/urandom >/root/data
  for v in "${volumes[@]}"; do
    created=$(call Controller/CreateVolume "\"name\": \"$v\", \"parameters\": {${parameters[$v]}},
      \"capacity_range\": {\"required_bytes\": 67108864}, \"volume_capabilities\": [${capability#*:}]" | jq .volume.volume_context)
    published=$(call Controller/ControllerPublishVolume "\"volume_id\": \"tank/$v\", \"node_id\": $node, $capability")
    echo "\"volume_context\": $created, ${published:1:-1}" >"/root/$v.context"
    mount-volume "$v"
    cp /root/data "/srv/$v/"
  done
}

rotate-the-key-of-the-kms() {
  local end=$((SECONDS + 600))
  tarn kms rotate --key-file /etc/tarn/kms.keys
  until tarn keys status | grep outdated; do ((SECONDS < end)); sleep 1; done
  rest
}

replace-the-key-of-a-volume() { rest; }

restore-a-wrapped-key() {
  zfs set tarn:key=damaged tank/csi/pvc-1
  not tarn keys verify
  rest
}

# The volumes stay published, so the host must export them again after the reboot.
unmount-volumes() {
  for v in "${volumes[@]}"; do
    call Node/NodeUnpublishVolume "\"volume_id\": \"tank/$v\", \"target_path\": \"/srv/$v\""
    call Node/NodeUnstageVolume "\"volume_id\": \"tank/$v\", \"staging_target_path\": \"/srv/$v.stage\""
  done
}

read-volumes() {
  wait-for-boot
  wait-for-tarn
  for v in "${volumes[@]}"; do mount-volume "$v"; done
  volumes-work
  grep ' /srv/' /proc/mounts
}

upgrade-a-storage-host() {
  local writer
  while [ ! -e /run/upgraded ]; do volumes-work; sleep 2; done &
  writer=$!
  cd /mnt/files/next
  rest
  touch /run/upgraded
  wait "$writer"
  call Identity/GetPluginInfo | grep '"v1.0.0"'
  [ "/proc/$(pid tarn-kms)/exe" -ef /usr/bin/tarn ]
  volumes-work
}

demo-from-the-image() {
  cp -r /mnt/files/container /root/
  leaves-nothing runc run --bundle /root/container demo
  not grep ^skip /root/out
  volumes-work
}

# press-ctrl-c signals the demo's process group after each line, once a volume is mounted.
press-ctrl-c() {
  local line demo mounted=''
  exec 3< <(TARN_ENDPOINT=/run/tarn/csi.sock TARN_INSTANCE=tarn exec setsid tarn demo 2>&1)
  demo=$!
  while read -r line <&3; do
    echo "$line"
    case $line in *NodePublishVolume*) mounted=1 ;; *DeleteVolume*) mounted='' ;; esac
    if [ -n "$mounted" ]; then kill -INT -- "-$demo"; fi
  done
  not wait "$demo"
}

interrupt-the-demo() {
  leaves-nothing press-ctrl-c
  grep -q 'was interrupted' /root/out
  not grep FAIL /root/out
}

uninstall-from-a-host() {
  keys >/root/keys
  next >/root/out
  grep -B6 -A1 'zfs destroy' /root/out
  not pgrep -x tarn
  [[ ! -e /usr/bin/tarn && -e /etc/tarn/tarn.yaml ]]
  next
  [[ ! -e /etc/tarn/tarn.yaml && -z "$(find /etc/systemd -name 'tarn*')" ]]
  keys | cmp - /root/keys
  volumes-work
}

demo-from-go-install() {
  mv /sbin/exportfs{,.hidden}
  leaves-nothing /root/bin/tarn demo
  mv /sbin/exportfs{.hidden,}
  grep -q '^skip .*nfs' /root/out
  grep -q '^ok .*iscsi-block .*read back' /root/out
}

# A new installation finds the parent, the key and the volumes of the purged installation.
install-again() {
  apt install -y /mnt/files/first/tarn_*_amd64.deb
  sed -i '/^#kms:/,/^$/s/^#//' /etc/tarn/tarn.yaml
  systemctl start tarn-kms
  tarn init --mode controller <<<$'\n'
  keys | cmp - /root/keys
  tarn volumes | grep tank/disk
  volumes-work
}

# Removing the package must not stop a manual installation.
install-without-a-package() {
  mkdir -p /root/checkout
  cd /root/checkout
  ln -sf /root/bin "$TARN_TREE/deploy" .
  systemctl disable --now tarn
  rest
  dpkg --remove tarn
  [ "/proc/$(pid tarn)/exe" -ef /usr/local/bin/tarn ]
  systemctl is-enabled tarn
}

switch-to-the-package() {
  cd /mnt/files/next
  next >/root/out
  grep overrides /root/out
  [ "/proc/$(pid tarn)/exe" -ef /usr/local/bin/tarn ]
  rest
  [[ "/proc/$(pid tarn)/exe" -ef /usr/bin/tarn && -e /etc/systemd/system/multi-user.target.wants/tarn.service ]]
  [ "$(systemctl show --value -p FragmentPath tarn-isolation)" -ef /usr/lib/systemd/system/multi-user.target.wants/tarn-isolation.service ]
  wait-for-tarn
  volumes-work
}

cd /root
"$step"
((${#manual[@]} == 0)) || { echo "these commands did not run: ${manual[*]}"; exit 1; }
