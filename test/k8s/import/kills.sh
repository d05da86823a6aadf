# The steps that kill the plugin. They use the claims of the namespace lab, which have no pod.
# shellcheck shell=bash source=test/k8s/import/lib.sh
. "${BASH_SOURCE[0]%/*}/lib.sh"
claim_deletion='delete .*persistentvolumeclaims'

# kill-after PATTERN ARGUMENT... sets killed to false if the command succeeds without such a step. The command has its own home, so
# the next one cannot depend on its files.
kill-after() {
  local status=0 real
  real=$(type -P kubectl)
  : >steps.txt
  KUBECTL=$real KILL_AFTER=$1 HOME=$(mktemp -d -p "$PWD") PATH=$here/killer:$PATH kubectl-tarn import -n lab "${@:2}" >&2 || status=$?
  echo "${*:2}: status $status after $(tail -n 1 steps.txt)" >>../logs/kills.txt
  case $status in
    0) killed=false ;;
    137) killed=true ;;
    *) return 1 ;;
  esac
}

# has-note CLAIM DATASET reads the data on the host.
has-note() {
  if [[ $1 = files && $2 = tank/csi/* ]]; then # Tarn mounts a dataset only for a pod
    prints '^precious$' on-host bash -e <<<"mkdir -p /run/note; mount -t zfs -o zfsutil $2 /run/note; cat /run/note/note; umount /run/note"
  elif [ "$1" = files ]; then
    prints '^precious$' on-host cat "/$2/note"
  else
    eventually prints '^precious$' on-host debugfs -R 'cat note' "/dev/zvol/$2"
  fi
}
completes() {
  exits 0 -n lab "$1" --storage-class "$2"
  are-imported lab "$2" "$1"
  has-note "$1" "tank/csi/$(new-volume lab "$1")"
}
returns() {
  exits 0 -n lab "$1" --undo
  kubectl patch pv "$(old-volume lab "$1")" -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}' >&2
  are-unchanged lab "$1"
  has-note "$1" "$(old-dataset lab "$1")"
}

# repeat-after N kills and repeats an import and an undo. It sets kills to the number of commands that had an Nth step.
repeat-after() {
  kills=0
  kill-after "^$1 " files --storage-class tarn-nfs
  if $killed; then ((++kills)); fi
  completes files tarn-nfs
  kill-after "^$1 " files --undo
  if $killed; then ((++kills)); fi
  returns files
}

# Together, the next two would come close to the timeout of a step.
repeat-commands-after-early-kills() {
  for n in {1..6}; do
    repeat-after "$n"
    ((kills == 2))
  done
}

repeat-commands-after-late-kills() {
  for ((n = 7; ; n++)); do
    repeat-after "$n"
    ((kills > 0)) || break
  done
  echo "$((n - 1)) steps"
}

killed-imports-are-undone() {
  for ((n = 1; ; n++)); do
    kill-after "^$n " files --storage-class tarn-nfs
    returns files
    $killed || break
  done
  ((n > 7))
  echo "$((n - 1)) steps"
}

imports-of-disks-are-killed() {
  for name in db queue; do
    kill-after '^7 ' "$name" --storage-class tarn-ext4
    # This is the worst moment: the dataset has moved, and the claim is missing.
    on-host zfs list "tank/csi/$(new-volume lab "$name")" >&2
    prints '^$' kubectl -n lab get pvc "$name" --ignore-not-found
    returns "$name"
    kill-after "$claim_deletion" "$name" --storage-class tarn-ext4
    $killed
    completes "$name" tarn-ext4
  done
}

a-claim-returns-with-its-old-class() {
  kill-after "$claim_deletion" files --storage-class tarn-nfs
  $killed
  await delete -n lab pvc/files
  claim lab files zfs-nfs | apply
  await-bound lab files
  exits 1 -n lab files --storage-class tarn-nfs
  said 'old class "zfs-nfs"'
  are-imported lab zfs-nfs files
  has-note files "tank/csi/$(new-volume lab files)"
  returns files
}

# A finish cannot be undone, so each run continues the last one, and gets one step further.
a-killed-finish-is-repeated() {
  for name in db queue; do
    for ((n = 1; ; n++)); do
      kill-after "^$n " "$name" --finish
      $killed || break
    done
    ((n > 2))
    are-finished lab tarn-ext4 "$name"
    has-note "$name" "tank/csi/$(new-volume lab "$name")"
  done
}
