# The steps around the manual's copy Job. A disk of zfs-localpv stands in for other storage.
# shellcheck shell=bash source=test/k8s/import/lib.sh
. "${BASH_SOURCE[0]%/*}/lib.sh"

listing() {
  in-pod shop <<'SCRIPT'
cd /data/data
stat -c '%N %F %u:%g %a %Y' . folder
stat -c '%N %F %u:%g %a %Y %h %s' .hidden folder/*
md5sum .hidden folder/*
SCRIPT
}

a-disk-has-all-kinds-of-files() {
  claim shop data openebs-zvol | apply
  start-pod shop 'sleep 1d' data
  in-pod shop <<'SCRIPT'
cd /data/data
mkdir folder
echo secret >.hidden
ln .hidden folder/hard
ln -s ../.hidden folder/symbolic
echo end | dd of=folder/sparse bs=1M seek=8 status=none
chown -hR 1000:2000 .
chmod 2750 . folder
chmod 600 .hidden
SCRIPT
  listing >listing.txt
  stop-pod shop
}

the-copy-is-equal() {
  start-pod shop 'sleep 1d' data
  prints /tank/csi/ in-pod shop <<<'grep /data/data /proc/mounts'
  listing | diff listing.txt - >&2
  prints '^[0-9]{1,3}$' in-pod shop <<<'stat -c %b /data/data/folder/sparse'
  stop-pod shop
}
