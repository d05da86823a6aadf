# The functions that the files with steps share.
# shellcheck shell=bash
shopt -s inherit_errexit

# eventually repeats a command until it succeeds.
eventually() {
  local end=$((SECONDS + 600))
  until "$@"; do ((SECONDS < end)); sleep 3; done
}
# not inverts a status. Unlike !, it triggers set -e.
not() { ! "$@"; }
# prints PATTERN COMMAND... succeeds if the command does, and its output matches.
prints() { local out && out=$("${@:2}") && [[ $out =~ $1 ]]; }
await() { kubectl wait --timeout=10m --for="$1" "${@:2}" >&2; }
apply() { kubectl apply --validate=false -f - >&2; }
