#!/bin/bash
# lines.sh NODE ROUNDS: runs four chains of recipes at once while NODE is busy, so that its lines share their refreshes.
# This machine changes files before each remote line, which has to see that. Each line also looks for the next round's file.
node=$1 rounds=$2
cd "$(mktemp -d -p .)" || exit 2
for chain in a b c d; do
  previous=
  for i in $(seq "$rounds"); do
    printf 'all: %s\n%s: %s\n\techo >>%s; touch $@\n' "$chain$i.out" "$chain$i.in" "$previous" "$chain.log"
    printf '%s: %s\n\t{ ls $< %s 2>/dev/null; stat -c %%s %s; uname -n; } >$@\n' "$chain$i.out" "$chain$i.in" "$chain$((i + 1)).in" "$chain.log"
    printf '%s\n' "$chain$i.in" "$i" "$node" >>expected
    previous=$chain$i.out
    results+=("$previous")
  done
done >Makefile
mexec -n "$node" sh -c 'while :; do :; done' &
MPMAKE_HOME='*.in' mpmake -s --force-remote -j4
kill $!
cat "${results[@]}" | diff expected - && echo "all lines saw current files"
