#!/bin/bash
# rounds.sh NODE ROUNDS: edits and builds in the working directory, with the commands on NODE. The results must be those of local commands.
node=$1 rounds=$2
cd "$(mktemp -d -p .)" || exit 2
missing=0 sizes=0 builds=0
echo 0 >log
printf 'out: src\n\tcp src out\n' >Makefile
for i in $(seq "$rounds"); do
  [ -e "o$i" ] || mexec -n "$node" sh -c "echo x >o$i"
  [ -e "o$i" ] || missing=$((missing + 1))
  size=$(stat -c %s log)
  mexec -n "$node" sh -c 'echo x >>log'
  [ "$(stat -c %s log)" != "$size" ] || sizes=$((sizes + 1))
done
# Nothing else may change the directory in this loop, because that would refresh the other node's cache.
for i in $(seq "$rounds"); do
  echo "$i" >src
  mexec -n "$node" make -s 2>/dev/null
  [ "$(cat out)" = "$i" ] || builds=$((builds + 1))
done
echo "$missing files missing, $sizes old sizes, $builds stale builds"
