#!/bin/bash
# cases.sh NODE CASE...: prints "CASE ok", or what this machine and its jobs on NODE see differently. It works in the working directory,
# and also in $SECOND_MOUNT if that is set.
tools=${0%/*} node=$1
shift
there() { mexec -n "$node" "$@"; }
same() { [ "$1" = "$2" ] || diff <(echo "$1") <(echo "$2"); }

# Creates trees whose files are cached and in use on both machines, and runs a command.
with_trees() {
  trees=("$(mktemp -d -p "$PWD")" ${SECOND_MOUNT:+"$(mktemp -d -p "$SECOND_MOUNT")"})
  look=("$tools/tree.sh" look "${trees[@]}") change=("$tools/tree.sh" change "${trees[@]}")
  "$tools/tree.sh" create "${trees[@]}"
  local pipes
  pipes=$(mktemp -d) && mkfifo "$pipes"/{end,ready}
  "$tools/tree.sh" hold "${trees[@]}" <"$pipes/end" >"$pipes/ready" &
  there "$tools/tree.sh" hold "${trees[@]}" <"$pipes/end" >"$pipes/ready" &
  {
    read -r _ <&4 && read -r _ <&4
    same "$(there "${look[@]}")" "$("${look[@]}")"
    "$@"
  } 3>"$pipes/end" 4<"$pipes/ready"
  wait
  rm -r "$pipes"
}

# Makes the changes in a job, which stores what it sees. The arguments are a command that runs the job and waits for its end.
job_changes() {
  "$@" sh -c "${change[*]}; ${look[*]} >expected" >/dev/null
  local seen
  seen=$("${look[@]}")
  same "$(cat expected)" "$seen"
}

caller_changes() {
  "${change[@]}"
  same "$("${look[@]}")" "$(there "${look[@]}")"
}

until_unlisted() {
  local job
  job=$(mexec -n "$node" --detach "$@")
  # Reading the trees fills the cache again while the job runs.
  while "${look[@]}" >/dev/null && mps --json | grep -qF "\"$job\""; do :; done
}

on_all() { mexec --all sh -c "[ \$(hostname) != $node ] || exec \"\$@\"" sh "$@"; }

case_job-writes() { with_trees job_changes there; }
case_caller-writes() { with_trees caller_changes; }
case_detached() { with_trees job_changes until_unlisted; }
case_all() { with_trees job_changes on_all; }

case_unsent() {
  local how holder
  for how in write map; do
    echo "old text" >"$how"
    there cat "$how" >/dev/null
    holder=$("$tools/hold-file" "$how" "$how")
    same "unsentxt" "$(there cat "$how")"
    kill "$holder"
    echo "old text" >"job-$how"
    there sh -c "holder=\$($tools/hold-file $how job-$how)"
    same "unsentxt" "$(cat "job-$how")"
  done
}

case_new-directory() {
  there test ! -e work
  for round in created recreated; do
    rm -rf work && mkdir work && echo "$round" >"work/$round"
    same "$round" "$(cd work && there ls 2>&1)"
  done
}

case_data-stays-cached() {
  head -c 1M /dev/zero >data
  # shellcheck disable=SC2016
  local reads=(awk '$1 == "device" { shared = $5 !~ /^\/run\// } shared && $1 == "READ:" { sum += $2 } END { print sum }' /proc/self/mountstats)
  there cp data /dev/null
  local before
  before=$(there "${reads[@]}")
  there cp data /dev/null
  same "$before" "$(there "${reads[@]}")"
}

# A job writes on this machine, and reads after its move to a node that has cached the old state. Both need CRIU.
case_moved() {
  local pipes job
  pipes=$(mktemp -d) && mkfifo "$pipes"/{in,out}
  echo first >grown
  there sh -c 'test ! -e created && test -s grown'
  mexec --migratable -n "$HOSTNAME" sh -c 'echo x >created; echo second >>grown; echo written; read _; stat -c %s created grown; hostname' \
    <"$pipes/in" >"$pipes/out" &
  {
    read -r _ <&4
    job=$(mps --json | grep -oP '"id":"\K[^"]+(?=[^{]*"moves")')
    mexec --migrate "$job" "$node" >/dev/null
    echo >&3
    same "2 13 $node" "$(xargs <&4)"
  } 3>"$pipes/in" 4<"$pipes/out"
  rm -r "$pipes"
}

for name; do
  differences=$(cd "$(mktemp -d -p "$PWD")" && "case_$name" 2>&1)
  echo "$name ${differences:-ok}"
done
