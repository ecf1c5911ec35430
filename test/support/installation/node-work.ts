import assert from "node:assert/strict";
import { shellQuoted } from "../../../server/base/lib/shell-quote.ts";
import type { TutorialHead } from "./tutorial-head.ts";

/** Appends numbered lines to a locked file, and opens another file each time. It prints each number that the server has stored. */
const writer = String.raw`
  use Fcntl qw(:DEFAULT :flock);
  sysopen my $log, $ARGV[0], O_WRONLY | O_CREAT | O_EXCL | O_SYNC or die "open: $!";
  flock $log, LOCK_EX or die "lock: $!";
  for (my $line = 1; !-e "$ARGV[1]/stop"; $line++) {
    syswrite $log, "$line\n" or die "write: $!";
    open my $other, ">", "$ARGV[0].other" or die "open of another file: $!";
    close $other or die "close of another file: $!";
    syswrite STDOUT, "$line\n";
    sleep 1;
  }
  close $log or die "close: $!";
  print "done\n";`;

/** Reads kernel modules in a scattered order. The node has not loaded them, so the reads reach the head. */
const reader = String.raw`
  my @files = split /\n/, qx(find /usr/lib/modules -type f -size +32k) or die "no modules";
  for (my $count = 1; !-e "$ARGV[1]/stop"; $count++) {
    my $path = $files[$count * 7919 % @files];
    open my $file, "<", $path or die "open of $path: $!";
    sysread $file, my $data, 32768 or die "read of $path: $!";
    system "echo 1 >/proc/sys/vm/drop_caches" if $count % 200 == 0;
    syswrite STDOUT, "$count\n";
    sleep 1;
  }
  print "done\n";`;

/** A user's program on the node that writes a file in /home, and another program that reads the node's root. Any error ends them. */
export class NodeWork {
  readonly #head: TutorialHead;
  readonly #state: string;
  #file: string;

  private constructor(head: TutorialHead, name: string) {
    this.#head = head;
    this.#state = `/tmp/work-${name}`;
    this.#file = `/home/ada/${name}`;
  }

  /** Starts both programs. `name` is that of a new file in the user's home directory. */
  static async start(head: TutorialHead, name: string): Promise<NodeWork> {
    const work = new NodeWork(head, name);
    const start = (prefix: string, program: string, output: string): string =>
      `setsid -f ${prefix} perl -e ${shellQuoted(program)} ${work.#file} ${work.#state} >${output} 2>>errors </dev/null`;
    // A job can run before the node has received the account.
    await head.soonOnNode("id ada");
    await head.onNode(`mkdir ${work.#state}; cd ${work.#state}
      ${start("setpriv --reuid ada --regid ada --init-groups", writer, "written")}
      ${start("", reader, "read")}`);
    await work.check();
    return work;
  }

  /** The path of the written file, on the node and on the head. */
  get file(): string {
    return this.#file;
  }

  /** Moves the open file to a new directory, as its user on the node. */
  async moveTo(directory: string): Promise<void> {
    const target = `/home/ada/${directory}/log`;
    await this.#head.onNode(
      `runuser -u ada -- sh -ec 'mkdir /home/ada/${directory}; mv ${this.#file} ${target}'`,
    );
    this.#file = target;
  }

  /** Waits until both programs have gone on, and checks that they had no error and that the head has every line. */
  async check(): Promise<void> {
    const counts = await this.#head.onNode(`cd ${this.#state}; wc -l <written; wc -l <read`);
    const [written, read] = counts.split("\n").map(Number);
    await this.#verifyWhen(`[ $(wc -l <written) -gt ${written + 2} ] && [ $(wc -l <read) -gt ${read + 2} ]`);
  }

  /** Ends both programs, and checks their results. */
  async finish(): Promise<void> {
    await this.#head.onNode(`touch ${this.#state}/stop`);
    await this.#verifyWhen("grep -q done written && grep -q done read");
  }

  async #verifyWhen(condition: string): Promise<void> {
    const head = this.#head;
    await head.soonOnNode(`cd ${this.#state}; until [ -s errors ] || { ${condition}; }; do sleep 2; done`);
    const report = await head.onNode(`cd ${this.#state}; grep -vc done written || true; cat errors
      dmesg | grep -E 'SQUASHFS error|I/O error|NFS: .*[Ll]ost' || true`);
    const [count, ...errors] = report.split("\n");
    assert.deepEqual(errors, []);
    const stored = (await head.run(`cat ${this.#file}`)).split("\n");
    const expected = Array.from({ length: Number(count) }, (_, index) => String(index + 1));
    assert.deepEqual(stored.slice(0, expected.length), expected);
  }
}
