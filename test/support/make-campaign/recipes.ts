/**
 * The parts of generated recipes, as shell text. `$@`, `$<` and `$^` are make's variables, and NAME is the name of the rule.
 *
 * Every part gives the same result in any order of the rules, except for the order of lines in a `.log` and of rows in a `.db`. Most give
 * another result if they run twice, or if their effect is removed.
 */
type Parts = Readonly<Record<string, string>>;

const increment = (file: string): string => `n=$(cat ${file} 2>/dev/null || :) && echo "x$n" >${file}`;

/** A lock that is never released makes the recipe fail after 30 seconds. */
const acquire = (take: string): string =>
  `for i in $(seq 600) end; do ${take} 2>/dev/null && break; sleep .05; done && [ $i != end ]`;

const locked = (take: string, file: string, release: string): string =>
  `${acquire(take)} && ${increment(file)} && ${release}`;

/** These recipe lines hold a lock from the first to the last. */
export const lockedLines = [
  acquire("mkdir lines.lock"),
  `sleep .05 && ${increment("lines.count")}`,
  "rmdir lines.lock",
];

/** These steps change what other rules use at the same time. COMMON is a name that all rules of a makefile share. */
export const sharedSteps: Parts = {
  log: "echo NAME >>COMMON.log",
  tee: "echo NAME | tee -a COMMON.tee.log",
  database: `sqlite3 -cmd '.timeout 60000' COMMON.db "pragma synchronous=off; begin immediate; create table if not exists t(n); insert into t values('NAME'); commit"`,
  flock: `flock COMMON.flock sh -c '${increment("COMMON.flock.count")}'`,
  directoryLock: locked("mkdir COMMON.lock", "COMMON.count", "rmdir COMMON.lock"),
  exclusiveLock: locked("(set -C; : >COMMON.held)", "COMMON.held.count", "rm COMMON.held"),
  linkLock: locked("ln -s NAME COMMON.owner", "COMMON.owner.count", "rm COMMON.owner"),
  firstUse:
    "{ [ -e COMMON.index ] || { seq 5 >$@.part && mv $@.part COMMON.index; }; } && sleep .1 && cat COMMON.index",
  election: "if mkdir COMMON.first 2>/dev/null; then echo elected >>COMMON.first.log; fi",
  marker: "touch COMMON.ready && sleep .1 && ls COMMON.ready",
  directory: "mkdir -p COMMON.results/all && sleep .1 && cp $< COMMON.results/all/NAME",
  directoryOfPerl: `perl -e 'mkdir "COMMON.cache"' && sleep .1 && cp $< COMMON.cache/NAME`,
  record: "printf x | dd of=COMMON.table bs=1 seek=NUMBER conv=notrunc status=none",
};

/** These steps change files that only their rule uses, but that make does not know. */
export const sideSteps: Parts = {
  copyTree: "cp -r template NAME.copy",
  newDirectory: "mkdir NAME.round$ROUND",
  append: "cat $< >>$@.history",
  counter: increment("$@.runs"),
  edit: "sed -i s/^/x/ NAME.notes",
  consume: "mv queue/NAME.$ROUND NAME.taken",
  remove: "rm stale/NAME.$ROUND",
  hardLink: "ln $< $@.link$ROUND",
  symbolicLink: "ln -s $< $@.symlink$ROUND",
  mode: "stat -c %a NAME.notes && chmod +x NAME.notes",
  compress: "cp $< $@.data && gzip -nf $@.data",
  unpack: "mkdir -p NAME.tree$ROUND && tar c template | tar xk -C NAME.tree$ROUND",
  linter: "./lint -c template/settings NAME.c",
};

/** These steps leave nothing behind. */
export const privateSteps: Parts = {
  read: "cksum $^",
  wait: "sleep .05",
  temporaryFile: "t=$(mktemp) && cat $< >$t && cat $t && rm $t",
  uncheckedWrite: "t=$(mktemp) && { cat $< >$t; cat $t; rm $t; }",
  pipeline: "seq 9000 | tac | cksum",
  temporaryDirectory: "t=$(mktemp -d) && cp -r template $t && cat $t/template/settings && rm -r $t",
  temporaryFileHere: "t=$(mktemp -p .) && sort $< >$t && sleep .05 && cat $t && rm $t",
};

/** These steps succeed at home, and go wrong on some nodes. See `rack.ts` for their files and variables. */
export const nodeTroubles: Parts = {
  differentFile: "cat $LOCAL/differs",
  differentOnOneNode: "cat $LOCAL/differs-on-one",
  missingFile: "{ cat $LOCAL/only-home || echo missing; }",
  failure: "./on $HOME_NETWORK",
  lateFailure: "{ ./on $HOME_NETWORK || { sleep .5; false; }; }",
  killed: "{ ./on $HOME_NETWORK || kill -KILL $$; }",
};

/** The campaign kills the node on which this command appears. */
export const crashCommand = "sleep 86474";
export const crashStep = `{ ! ./on $DOOMED_NETWORK || ${crashCommand}; }`;

/** The rules of these targets may run on any node, whatever has happened to the others. Each notes its last machine in $PLACES. */
export const freeTargets = Array.from({ length: 12 }, (_, at) => `free${at}.sum`);
export const freeRecipe = "cksum $< >$@ && sleep .3 && readlink /proc/self/ns/net >$$PLACES/$@";

/** A way to write the target. WORK stands for the steps, and each item of `commands` may also become a line of its own. */
type Form = { target: string; commands: readonly string[] };

const form = (target: string, ...commands: string[]): Form => ({ target, commands });

export const forms: Readonly<Record<string, Form>> = {
  redirect: form("NAME.out", "WORK >$@"),
  stamp: form("NAME.stamp", "WORK", "touch $@"),
  rename: form("NAME.out", "WORK >$@.tmp", "mv $@.tmp $@"),
  renameTemporary: form(
    "NAME.out",
    "o=$(mktemp $@.XXXXXX) && if WORK >$o; then mv $o $@; else rm $o; false; fi",
  ),
  ifChanged: form("NAME.out", "WORK >$@.new", "if cmp -s $@.new $@; then rm $@.new; else mv $@.new $@; fi"),
  ifMissing: form("NAME.out", "{ [ -e $@ ] || WORK >$@; }", "touch $@"),
  append: form("NAME.out", "WORK >>$@"),
  header: form("NAME.out", "echo header >$@", "WORK >>$@"),
  extend: form("NAME.out", "{ cat $@ 2>/dev/null; WORK; } >$@.tmp", "mv $@.tmp $@"),
  backup: form("NAME.out", "{ [ ! -e $@ ] || mv $@ $@.old; }", "WORK >$@"),
  readOnly: form("NAME.out", "rm -f $@", "WORK >$@", "chmod 555 $@"),
  large: form("NAME.out", "{ wc -c $@ 2>/dev/null || :; }", "WORK >$@", "truncate -s +2M $@"),
  removeOnError: form("NAME.out", "{ WORK || { rm -f $@; false; }; }", "cat $< >>$@", "truncate -s +2M $@"),
  bySize: form("NAME.out", "{ [ ! -s $@ ] || echo again; }", "WORK >$@", "truncate -s +2M $@"),
  archive: form(
    "NAME.a",
    "{ WORK || { rm -f $@; false; }; }",
    "cc -c -o NAME-$ROUND.o NAME.c",
    "ar rcS $@ NAME-$ROUND.o",
  ),
  link: form("NAME.out", "WORK >$@.$ROUND", "ln -sf $@.$ROUND $@"),
  commonDirectory: form("out/deep/NAME", "mkdir -p out/deep", "WORK >$@"),
  template: form("NAME.run/out", "cp -r template NAME.run", "WORK >$@"),
  compile: form("NAME.o", "WORK", "cc -MMD -c NAME.c"),
  automake: form(
    "NAME.o",
    "cc -MD -MF .deps/NAME.Tpo -c -o $@ NAME.c",
    "WORK",
    "mv .deps/NAME.Tpo .deps/NAME.Po",
  ),
  kbuild: form("NAME.o", "cc -Wp,-MMD,.$@.d -c -o $@ NAME.c", "WORK >.$@.cmd", "rm .$@.d"),
  symbolVersions: form(
    "NAME.o",
    "cc -c NAME.c && echo saved >.$@.cmd\n\tif [ -s $@ ]; then WORK >>.$@.cmd; fi",
  ),
  ccache: form("NAME.o", "ccache cc -c NAME.c", "WORK"),
  ccacheOfWrapper: form("NAME.o", "ccache ./wrapper -c NAME.c", "WORK"),
};
