#!/bin/bash
# tree.sh create|change|hold|look DIRECTORY...: works on a tree in each directory. `look` prints what this machine sees of them.
# Each change is in a directory of its own, so that it cannot refresh the cache for another.
tools=${0%/*}
files=(grown/f shrunk/f mode/f time/f absent/f removed/f renamed/{f,g} replaced/f deep/a/b/c/d/f link/f
  read/a/f written/a/f running/a/f cwd/a/f swapped/a/f)

create() {
  mkdir -p "${files[@]%/*}"
  for file in "${files[@]}"; do
    case $file in absent/* | cwd/* | link/* | running/* | */g) ;; *) echo "first $file" >"$file" ;; esac
  done
  ln -s old link/f
  cp "$tools/hold-file" running/a/f
}

change() {
  for file in grown/f deep/a/b/c/d/f read/a/f written/a/f absent/f cwd/a/f; do echo second >>"$file"; done
  echo 2 >shrunk/f
  chmod 600 mode/f
  chmod 700 running/a/f cwd/a
  touch -d @1000000000 time/f read
  rm removed/f
  mv renamed/f renamed/g
  echo other >replaced/new && mv replaced/new replaced/f
  ln -sfn newer link/f
  mv swapped/a swapped/b && mkdir swapped/a && echo other >swapped/a/f
}

# Keeps entries of the cache in use: two open files, one that is open for writing, a running program and its working directory.
hold() {
  # shellcheck disable=SC2034
  exec {reader}<read/a/f {swapped}<swapped/a/f {writer}>>written/a/f
  holders+=("$(running/a/f cwd cwd/a)")
}

look() {
  # The attributes come first, because opening a file or a directory fetches them anyway.
  stat -c '%n %F %s %a %.9Y' "${files[@]}" read cwd/a swapped/b 2>/dev/null
  for file in "${files[@]}"; do
    lines=()
    [[ $file = running/* || ! -e $file ]] || mapfile -t lines <"$file"
    echo "$file: ${lines[*]}"
  done
  echo ./*/*
}

verb=$1 holders=()
shift
for directory; do
  cd "$directory" && "$verb" || exit 2
done
if [ "$verb" = hold ]; then
  echo holding
  # The holders end when standard input does.
  read -r _
  kill "${holders[@]}"
fi
