# Shared paths and functions for the scripts in this directory.
# shellcheck shell=bash

vm_dir=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd -P)
TARN_TREE=$(cd -- "$vm_dir/../.." && pwd -P)
TARN_VM_CACHE=${TARN_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/tarn}
export TARN_TREE TARN_VM_CACHE

# hash_of FILE... prints a 16-digit hash of the files' contents.
hash_of() { cat -- "$@" | sha256sum | cut -c1-16; }

# build_tools builds vmctl for the host and the agent for the guests. They are cached by source hash.
build_tools() {
  local key tools temp
  key=$(cd "$TARN_TREE/test/lab/vm" && find vmctl agent internal ../../poll -type f ! -name '*_test.go' | LC_ALL=C sort | xargs cat | hash_of -)
  tools=$TARN_VM_CACHE/vm-tools-$key
  if [[ ! -d $tools ]]; then
    mkdir -p "$TARN_VM_CACHE"
    temp=$(mktemp -d "$TARN_VM_CACHE/vm-tools.XXXXXX")
    (cd "$TARN_TREE" && CGO_ENABLED=0 hack/go build -ldflags '-s -w' -o "$temp/" ./test/lab/vm/vmctl ./test/lab/vm/agent)
    chmod 755 "$temp"
    mv -T "$temp" "$tools" 2>/dev/null || rm -rf "$temp" # another runner was faster
  fi
  # shellcheck disable=SC2034 # the callers run it
  vmctl=$tools/vmctl
  TARN_VM_AGENT=$tools/agent
  export TARN_VM_AGENT
}

# cached_program NAME FETCH prints a directory NAME that holds Debian packages of the image's release, and caches it next to
# the image. The function FETCH downloads the packages into the current directory with "${apt[@]}", and writes a wrapper
# script to NAME/NAME. apt counts the packages of the image as installed.
cached_program() {
  local name=$1 fetch=$2 image cache file apt
  image=$("$vm_dir/image")
  cache=$image/$name-$(hash_of "$0")
  if [[ ! -d $cache ]]; then
    unpacking=$(mktemp -d "$image/unpack.XXXXXX")
    trap 'rm -rf "$unpacking"' EXIT
    chmod 755 "$unpacking"
    cd "$unpacking" || return
    mkdir -p apt/lists/partial "$name"
    PATH=$PATH:/usr/sbin debugfs -R 'cat /etc/apt/sources.list' "$image/root.ext4" >apt/sources.list
    PATH=$PATH:/usr/sbin debugfs -R 'cat /var/lib/dpkg/status' "$image/root.ext4" >apt/status
    apt=(apt-get -q -o "Dir::Etc::SourceList=$PWD/apt/sources.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$PWD/apt/lists"
      -o "Dir::State::Status=$PWD/apt/status" -o "Dir::Cache=$PWD/apt" -o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)")
    "${apt[@]}" update --error-on=any
    "$fetch"
    for file in *.deb; do dpkg-deb --extract "$file" "$name"; done
    rm -rf apt ./*.deb
    chmod 755 "$name/$name"
    mv -T "$unpacking" "$cache" || [[ -d $cache ]] # another runner was faster
  fi >&2 </dev/null
  printf '%s\n' "$cache/$name"
}
