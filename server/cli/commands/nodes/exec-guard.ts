import { shellQuoted } from "../../../base/lib/shell-quote.ts";

// An SSH server closes a command's input when the connection ends, which looks like a complete input. The input therefore travels in
// frames, and a shell script on the node passes their content on. Only the last, empty frame lets that script close the command's input.

/**
 * The script needs only what BusyBox has. After a cut, it kills the process groups that hold the pipe's read end. If no byte has
 * arrived, the input was most likely inherited and unused. If the login shell has exited, the command has finished, and the readers
 * are its daemons. In both cases, the script leaves them running and keeps the pipe open.
 */
const relay = `
exec <&3 3<&- 2>/dev/null
has_data=
while read -r bytes; do
  [ "$bytes" = 0 ] && exit
  has_data=1
  dd bs="$bytes" count=1 iflag=fullblock || break
done
exec 3>&1
pipe=$(readlink /proc/self/fd/3)
group_of() { read -r stat <"$1/stat" && set -- \${stat##*)} && echo "$3"; }
readers() {
  ls -l /proc/[0-9]*/fd | while read -r line; do
    case $line in /proc/*) process=\${line%/fd:} ;; lr-*" $pipe") group_of "$process" ;; esac
  done
}
while groups=$(readers); [ -n "$groups" ]; do
  if [ -n "$has_data" ] && kill -0 $$; then
    own=$(group_of /proc/self)
    kill -s KILL -- $(for group in $groups; do [ "$group" = "$own" ] || echo "-$group"; done) 0
  fi
  sleep 5
done
`;

/**
 * Returns the command line that runs a script with framed input. The relay is in the background, so that an endless input delays nothing.
 * The script needs a new shell: a subshell has another `$$`, and in bash it would pass the input on to its background jobs.
 */
export function guarded(script: string): string {
  return `{ (${relay}) & } 3<&0 | "$0" -c ${shellQuoted(script)}`;
}

/** Returns a piece of the input as a frame. An empty piece marks the end. */
export function frameOf(piece: Buffer): Buffer {
  return Buffer.concat([Buffer.from(`${piece.length}\n`), piece]);
}
