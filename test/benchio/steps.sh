#!/bin/bash
# Holds the steps that the benchmark runs inside its guest. Only one volume exists at a time.
# usage: test/benchio/steps.sh STEP [ARGUMENT...]
set -euo pipefail
shopt -s nullglob

mnt=/mnt/volume dataset=tank/hand zvol=/dev/zvol/tank/hand address=127.0.0.1
iqn=iqn.2026-01.io.example:hand nqn=nqn.2026-01.io.example:hand
backstore=/sys/kernel/config/target/core/iblock_9999/hand group=/sys/kernel/config/target/iscsi/$iqn/tpgt_1
nvmet=/sys/kernel/config/nvmet
subsystem=$nvmet/subsystems/$nqn port=$nvmet/ports/9999
tracing=/sys/kernel/tracing

# start creates a pool in memory, so that the guest never waits for the real machine. No timer starts a transaction group.
start() {
  [ ! -d /tmp/tarn ] || return 0 # an earlier run in this guest
  modprobe -a nvmet_tcp nvme_tcp
  mountpoint -q $tracing || mount -t tracefs tracefs $tracing
  echo 3600 >/sys/module/zfs/parameters/zfs_txg_timeout
  dd if=/dev/zero of=/tmp/pool bs=1M count=1024 status=none # in a sparse file, the first use of a page would cost more
  zpool create -o cachefile=none -o ashift=12 -O mountpoint=/tank -O compression=off tank /tmp/pool
  zfs create tank/csi
  mkdir /tmp/tarn
  printf '%s\n' 'protocols: [nfs, iscsi, nvme]' 'nvmeAuthentication: none' 'reconcileInterval: 1h' >/tmp/tarn/config.yaml
}

# put DIRECTORY [FILE=VALUE...]
put() {
  local setting
  for setting in "${@:2}"; do echo "${setting#*=}" >"$1/${setting%%=*}"; done
}

# create_zvol uses the block size and the durability of Tarn's volumes.
create_zvol() {
  zfs create -s -V 1G -b 16k -o sync=always $dataset
  udevadm wait --timeout 60 $zvol
}

# format_and_mount DEVICE
format_and_mount() {
  udevadm wait --timeout 60 "$1"
  mkfs.ext4 -q -E lazy_journal_init=1 "$1"
  mount --mkdir "$1" $mnt
}

# export_iscsi [PARAMETER=VALUE...] creates a target with the kernel's defaults and these parameters.
export_iscsi() {
  create_zvol
  mkdir -p $backstore $group/{lun/lun_0,np/$address:3260}
  put $backstore control=udev_path=$zvol enable=1 wwn/vpd_unit_serial=1 # without a serial number, LIO reports no limits
  ln -s $backstore $group/lun/lun_0/disk
  put $group/attrib authentication=0 generate_node_acls=1 demo_mode_write_protect=0
  put $group/param AuthMethod=None "$@"
  put $group enable=1
}

# export_nvme [ATTRIBUTE=VALUE...] sets attributes of the port.
export_nvme() {
  create_zvol
  mkdir -p $subsystem/namespaces/1 $port
  put $subsystem attr_allow_any_host=1 attr_serial=hand namespaces/1/{device_path=$zvol,enable=1}
  put $port addr_{trtype=tcp,adrfam=ipv4,traddr=$address,trsvcid=4421} "$@"
  ln -s $subsystem $port/subsystems/
}

# export_nfs [PROPERTY=VALUE...]
export_nfs() {
  zfs create $dataset
  [ $# -eq 0 ] || zfs set "$@" $dataset
  exportfs -o rw,sync,no_subtree_check,no_root_squash $address:/$dataset
}

# attach_iscsi [SETTING=VALUE...] logs in with open-iscsi's defaults and these settings.
attach_iscsi() {
  local setting record=(iscsiadm -m node -T "$iqn" -p "$address")
  "${record[@]}" -o new
  for setting; do "${record[@]}" -o update -n "${setting%%=*}" -v "${setting#*=}"; done
  "${record[@]}" --login
  format_and_mount /dev/disk/by-path/ip-$address:3260-iscsi-$iqn-lun-0
}

attach_nvme() {
  echo transport=tcp,traddr=$address,trsvcid=4421,nqn=$nqn >/dev/nvme-fabrics
  format_and_mount "/dev/disk/by-id/nvme-uuid.$(<$subsystem/namespaces/1/device_uuid)"
}

attach_nfs() { mount --mkdir -t nfs $address:/$dataset $mnt; }

# The local kinds dataset and zvol have no server and no traffic. Their zvol needs no sync=always.
export_dataset() { zfs create -o mountpoint=legacy $dataset; }
export_zvol() { zfs create -s -V 1G -b 16k $dataset; }
attach_dataset() { mount --mkdir -t zfs $dataset $mnt; }
attach_zvol() { format_and_mount $zvol; }
remove_dataset() { :; }
remove_zvol() { :; }
count_dataset() { echo 0 0; }
count_zvol() { echo 0 0; }

# remove PROTOCOL undoes export_PROTOCOL and attach_PROTOCOL.
remove() {
  local end=$((SECONDS + 60))
  umount $mnt
  "remove_$1"
  # The servers release it in the background. Each try flushes the export cache, and faster ones would push its clock ahead forever.
  until zfs destroy $dataset; do ((SECONDS < end)); sleep 2; done
}

remove_iscsi() {
  iscsiadm -m node -T $iqn --logout
  iscsiadm -m node -T $iqn -o delete
  rm $group/lun/lun_0/disk
  rmdir $group/{lun/lun_0,np/*,} "${group%/*}" $backstore
}

remove_nvme() {
  put /sys/class/nvme/nvme* delete_controller=1
  rm $port/subsystems/$nqn
  rmdir $port $subsystem/{namespaces/1,}
}

remove_nfs() { exportfs -u $address:/$dataset; }

# set_sysfs [FILE=VALUE...] writes read_ahead_kb, or files in the queues of the disk and its hidden paths.
set_sysfs() {
  local number setting disk
  number=$(mountpoint -d $mnt)
  for setting; do
    if [[ $setting = read_ahead_kb=* ]]; then
      put "/sys/class/bdi/$number" "$setting"
    else
      for disk in /sys/block/nvme*c*n* "/sys/dev/block/$number"; do put "$disk/queue" "$setting"; done
    fi
  done
}

# prepare_volume PROTOCOL stops ext4's background work, and prints the volume's settings.
prepare_volume() {
  [[ $1 = @(nfs|dataset) ]] || mount -o remount,noinit_itable,commit=3600 $mnt
  udevadm settle
  grep " $mnt " /proc/mounts
  [ "$1" != dataset ] || return 0 # ZFS does its own readahead
  grep -H . "/sys/class/bdi/$(mountpoint -d $mnt)/read_ahead_kb" /sys/block/{sd,nvme,dm-,zd}*/queue/{max_sectors_kb,optimal_io_size,scheduler} | xargs
}

# create_database ARCHIVE stores a cluster with pgbench's tables. It omits the templates, which would only take time to copy.
create_database() {
  local run=/mnt/postgres/postgres
  export PGDATA=/tmp/database TZ=UTC0
  $run initdb --wal-segsize=1 --no-locale --no-sync
  printf '%s\n' "listen_addresses=''" "unix_socket_directories='/tmp'" jit=off autovacuum=off shared_buffers=16MB max_connections=10 \
    wal_level=minimal max_wal_senders=0 min_wal_size=4MB max_wal_size=8MB log_min_messages=fatal >>$PGDATA/postgresql.conf
  $run pg_ctl start --log /tmp/postgres.log
  $run pgbench --host=/tmp --initialize --init-steps=dtgp postgres
  $run pg_ctl stop
  mkdir -p "${1%/*}"
  tar -C /tmp --exclude 'base/[14]' -cf "$1.new" database
  sync "$1.new"
  mv "$1.new" "$1"
}

# prepare_database copies the cluster to the volume once, and drops its large tables from the node's cache.
prepare_database() {
  local versions=(/mnt/postgres/usr/lib/postgresql/*)
  local archive=build/pgbench-${versions[0]##*/}.tar
  [ -e "$archive" ] || create_database "$archive"
  if [ ! -d $mnt/database ]; then
    chmod a+x $mnt
    tar -C $mnt -xf "$archive"
    sync --file-system $mnt
  fi
  find $mnt/database/base -size +1M -exec dd 'if={}' iflag=nocache count=0 status=none ';'
}

# count_PROTOCOL prints the commands so far, and the round trips. Each R2T of a target adds a round trip.
count_iscsi() {
  iscsiadm -m session -s | awk '$1 == "scsicmd_pdus:" { n = $2 } $1 == "r2t_pdus:" { r2t = $2 } END { print n, n + r2t }'
}

# A write needs one R2T unless its data fits into the command (nvmet_tcp_done_recv_pdu).
count_nvme() {
  local links=("$nvmet"/ports/*/subsystems/*)
  awk -F ' len=' -v inline="$(<"${links[0]%/subsystems/*}/param_inline_data_size")" '
    /nvme_cmd_/ { n++ } /nvme_cmd_write / && ($2 + 1) * 512 > inline { r2t++ } END { print n + 0, n + r2t }' $tracing/trace
}

count_nfs() { awk '$1 == "rpc" { print $2, $2 }' /proc/net/rpc/nfs; }

count() { "count_$1" | paste - /sys/class/net/lo/statistics/tx_bytes; }

# begin_traffic PROTOCOL and end_traffic PROTOCOL print the commands, round trips and bytes between them.
begin_traffic() {
  [ "$1" != nvme ] || put $tracing trace= events/nvme/nvme_setup_cmd/enable=1
  count "$1" >/tmp/traffic
}

end_traffic() {
  count "$1" | paste - /tmp/traffic | awk '{ print $1 - $4, $2 - $5, $3 - $6 }'
  put $tracing events/nvme/nvme_setup_cmd/enable=0
}

# begin_profile and end_profile print the millions of instructions of the busiest threads between them.
begin_profile() { put $tracing buffer_size_kb=16384 trace= events/sched/sched_stat_runtime/enable=1; }

end_profile() {
  put $tracing events/sched/sched_stat_runtime/enable=0
  awk -F ' (comm|pid|runtime)=' 'NF > 3 { gsub(/[0-9]/, "", $2); sum[$2] += $4 } END { for (name in sum) printf "%.1f %s\n", sum[name] / 4e6, name }' $tracing/trace |
    sort -rn | sed -n 1,8p | paste -s
}

# used_memory prints the KiB that are neither free nor a cache. The pool's file counts as a cache.
used_memory() {
  udevadm settle
  zpool sync
  echo 3 >/proc/sys/vm/drop_caches
  awk '$1 == "MemTotal:" { kib += $2 } $1 ~ /^(MemFree|Buffers|Cached):/ { kib -= $2 } $1 == "size" { kib -= $3 / 1024 }
    $1 == "count:" { kib -= $2 * 4 } END { printf "%d\n", kib }' /proc/meminfo /proc/spl/kstat/zfs/arcstats /proc/zoneinfo
}

"$@"
