#!/bin/bash
# Holds the steps that the benchmark runs inside its guests.
# usage: test/benchio/steps.sh STEP [ARGUMENT...]
# The volume NAME is mounted at /mnt/NAME, on the storage host if it is local and otherwise on the node.
set -euo pipefail

storage=192.0.2.1 node=192.0.2.2
iqn=iqn.2026-01.io.example

# interface prints the guest's link to the other guest.
interface() { ip -o address show to 192.0.2.0/24 | awk '{ print $2 }'; }

# The emulated network card has no offloads, so small frames would use up the CPU.
large_frames() { ip link set "$(interface)" mtu 9000; }

# serve FLAG... starts the daemon, and waits until it is ready.
serve() {
  local end=$((SECONDS + 120))
  setsid bin/tarn serve --address "$storage" "$@" >/var/log/tarn.log 2>&1 &
  until [[ $(bin/csi-call csi.v1.Identity/Probe 2>/dev/null) =~ ready.*true ]]; do
    ((SECONDS < end)) || { cat /var/log/tarn.log >&2; return 1; }
  done
}

# start_storage prints the node's CHAP key.
start_storage() {
  large_frames
  zpool create -o cachefile=none -o ashift=12 -O compression=lz4 -O mountpoint=/tank tank /dev/vda
  zfs create tank/csi
  bin/tarn key --create >/dev/null
  serve --mode controller --pool tank=tank/csi
  bin/tarn key node
}

# start_node KEY
start_node() {
  large_frames
  echo "InitiatorName=$iqn:node" >/etc/iscsi/initiatorname.iscsi
  hack/vm/services restart iscsi
  install -D -m 600 /dev/stdin /var/lib/tarn/node.key <<<"$1"
  serve --mode node --node-name node
}

# add_delay DURATION holds back each packet that the node sends.
add_delay() { tc qdisc add dev "$(interface)" root netem limit 10000 delay "$1"; }
remove_delay() { tc qdisc del dev "$(interface)" root; }

# create_zvol NAME uses the block size of Tarn's volumes.
create_zvol() {
  zfs create -s -V 2G -b 16k "tank/$1"
  udevadm settle
}

# local_iscsi NAME and local_nfs NAME use the pool without a network.
local_iscsi() {
  create_zvol "$1"
  format_and_mount "$1" "/dev/zvol/tank/$1"
}
local_nfs() { zfs create -o "mountpoint=/mnt/$1" "tank/$1"; }

# format_and_mount NAME DEVICE leaves no initialization to the background, where it would disturb the measurements.
format_and_mount() {
  mkfs.ext4 -q -E lazy_journal_init=1 "$2"
  mount --mkdir -o noinit_itable "$2" "/mnt/$1"
}

# export_iscsi NAME [PARAMETER=VALUE...] creates a target as targetcli does, with the kernel's defaults.
export_iscsi() {
  local name=$1 setting
  local backstore=/sys/kernel/config/target/core/iblock_9999/$name group=/sys/kernel/config/target/iscsi/$iqn:$name/tpgt_1
  create_zvol "$name"
  mkdir -p "$backstore" "$group"/{lun/lun_0,np/$storage:3260,acls/$iqn:node/lun_0}
  printf 'udev_path=/dev/zvol/tank/%s' "$name" >"$backstore/control"
  echo 1 >"$backstore/enable"
  cat /proc/sys/kernel/random/uuid >"$backstore/wwn/vpd_unit_serial"
  ln -s "$backstore" "$group/lun/lun_0/disk"
  ln -s "$group/lun/lun_0" "$group/acls/$iqn:node/lun_0/disk"
  echo 0 >"$group/attrib/authentication"
  echo None >"$group/param/AuthMethod"
  for setting in "${@:2}"; do echo "${setting#*=}" >"$group/param/${setting%%=*}"; done
  echo 1 >"$group/enable"
}

# export_nfs NAME [PROPERTY=VALUE...] uses a file that Tarn does not own.
export_nfs() {
  zfs create "tank/$1"
  [ $# -eq 1 ] || zfs set "${@:2}" "tank/$1"
  echo "/tank/$1 $node(rw,sync,no_subtree_check,no_root_squash)" >>/etc/exports
  exportfs -r
}

# attach_iscsi NAME [SETTING=VALUE...] logs in with open-iscsi's defaults and these settings.
attach_iscsi() {
  local name=$1 setting record=(iscsiadm -m node -T "$iqn:$1" -p "$storage")
  local disk=/dev/disk/by-path/ip-$storage:3260-iscsi-$iqn:$name-lun-0
  "${record[@]}" -o new
  for setting in "${@:2}"; do "${record[@]}" -o update -n "${setting%%=*}" -v "${setting#*=}"; done
  "${record[@]}" --login
  udevadm wait --timeout 60 "$disk"
  format_and_mount "$name" "$disk"
}

# attach_nfs NAME [OPTION...]
attach_nfs() {
  local IFS=,
  mount --mkdir -t nfs -o "rw,${*:2}" "$storage:/tank/$1" "/mnt/$1"
}

# stop_initialization NAME does for Tarn's ext4 what format_and_mount does for the others.
stop_initialization() { mount -o remount,noinit_itable "/mnt/$1"; }

# set_sysfs NAME [FILE=VALUE...] writes read_ahead_kb, or files below the disk's directory.
set_sysfs() {
  local number setting dir
  number=$(mountpoint -d "/mnt/$1")
  for setting in "${@:2}"; do
    dir=/sys/dev/block/$number
    [ "${setting%%=*}" != read_ahead_kb ] || dir=/sys/class/bdi/$number
    echo "${setting#*=}" >"$dir/${setting%%=*}"
  done
}

# count_iscsi NAME prints the SCSI commands so far, and the round trips. Each R2T of the target adds a round trip.
count_iscsi() {
  local device
  device=$(realpath "/sys/dev/block/$(mountpoint -d "/mnt/$1")")
  [[ $device =~ /session([0-9]+)/ ]]
  iscsiadm -m session -r "${BASH_REMATCH[1]}" -s |
    awk '$1 == "scsicmd_pdus:" { commands = $2 } $1 == "r2t_pdus:" { r2t = $2 } END { print commands, commands + r2t }'
}

# count_nfs NAME prints the mount's calls so far. Each is one round trip.
count_nfs() {
  awk -v dir="/mnt/$1" '$1 == "device" { ours = $5 == dir } ours && $1 ~ /^[A-Z_]+:$/ { calls += $2 } END { print calls, calls }' /proc/self/mountstats
}

"$@"
