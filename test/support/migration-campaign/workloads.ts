import type { Random } from "../general/seed.ts";
import { below, file, homeOnlyDirectory, python, type Workload } from "./workload.ts";

const times = (count: number, item: (index: number) => string, separator = ""): string =>
  Array.from({ length: count }, (_, index) => item(index)).join(separator);

const text = (random: Random): string => times(12_000, () => `${below(random, 1e5)} ${below(random, 50)}\n`);

/** Passes on this many bytes of a program's output for each line of the job's input. The full pipe then stops the program. */
const pacedOutput = (command: string, bytes: number): string =>
  `exec 8<&0; { ${command}; } </dev/null 8<&- | { while read -r _ <&8; do head -c ${bytes}; done; cat; }`;

/** Returns a fixed sequence of these letters. */
const sequence = (letters: string, length: number): string =>
  times(length, (index) => letters[Math.floor(Math.abs(Math.sin(index * index + 1)) * 1e6) % letters.length]);

const mutated = (random: Random, original: string, letters: string, rate: number): string =>
  original.replaceAll(/./g, (letter) => (random() < rate ? letters[below(random, letters.length)] : letter));

const aminoAcids = "ACDEFGHIKLMNPQRSTVWY";
const protein = sequence(aminoAcids, 120);
const genome = sequence("ACGT", 20_000);

const nodeProgram = `node -e 'const hash = crypto.createHash("sha256");
  readline.createInterface(process.stdin).on("line", (line) => console.log(hash.update(line).copy().digest("hex")))'`;

/** No test may set a sysctl of the machine. This seccomp filter makes io_uring_setup(2) fail with EPERM, as the sysctl does. */
const withoutIoUring = python(`import ctypes, os, struct, sys
steps = [(0x20, 0, 0, 0), (0x15, 0, 1, 425), (6, 0, 0, 0x50001), (6, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
assert ctypes.CDLL(None).prctl(22, 2, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
os.execvp(sys.argv[1], sys.argv[1:])`);

const interpreters: Workload[] = [
  {
    name: "NumPy",
    script: python(`import sys, numpy
state = numpy.random.default_rng(1).random((200, 200))
for line in sys.stdin:
    state = numpy.tanh(state @ numpy.random.default_rng(int(line)).normal(size=(200, 200)) / 9)
    print(repr(numpy.abs(numpy.fft.fft2(state)).sum()), flush=True)`),
  },
  {
    name: "Octave",
    script: `${file(
      "work.m",
      `state = magic(80) / 1e4;
while !isempty(seed = fscanf(stdin, "%d", "C"))
  rand("state", seed); state = sin(state * rand(80)); printf("%.17g\\n", sum(svd(state)));
end`,
    )}octave-cli --quiet --no-history work.m`,
  },
  {
    name: "R",
    script: `${file(
      "work.R",
      `input <- file("stdin", "r"); kept <- tempfile(); saveRDS(numeric(), kept)
while (length(line <- readLines(input, 1)) > 0) {
  set.seed(as.integer(line)); y <- c(readRDS(kept), rnorm(500)); saveRDS(y, kept)
  cat(sprintf("%.17g", coef(lm(y ~ seq_along(y)))), "\\n")
}`,
    )}Rscript work.R`,
  },
  {
    name: "Perl",
    input: text,
    script: `perl -ane '$sum{$F[0]} += $F[1]; END { print "$_ $sum{$_}\\n" for sort keys %sum }'`,
  },
  {
    name: "Ruby",
    script: `ruby -e 'all = []; STDIN.each_line { |line| random = Random.new(line.to_i)
      all.concat(Thread.new { Array.new(9000) { random.rand(1 << 70) } }.value); puts all.sum }'`,
  },
  {
    name: "PHP",
    script: `php -r '$all = []; while ($line = fgets(STDIN)) { mt_srand((int) $line);
      for ($i = 0; $i < 9000; $i++) $all[mt_rand(0, 99999)] = mt_rand(); echo md5(serialize($all)), "\\n"; }'`,
  },
  {
    name: "gawk",
    input: text,
    script: `gawk '{ sum[$2] += $1; print $1 | "sort -n | cksum" } END { for (i = 0; i < 50; i++) print sum[i] }'`,
  },
  {
    name: "bc",
    input: (random) => `scale = 250; x += a(1 / ${2 + below(random, 99)}); x\n`,
    script: "bc -l",
  },
  {
    name: "PARI/GP",
    input: (random, slice) =>
      `${slice === 0 ? "n = 1;" : ""} n = nextprime(n * ${2 + below(random, 999)}) % 10^36; print(factor(n + 1))\n`,
    script: "gp -q -f",
  },
  {
    name: "Java",
    script: `${file(
      "Work.java",
      `import java.util.*;
public class Work {
  public static void main(String[] arguments) {
    var all = new ArrayList<Long>();
    for (var input = new Scanner(System.in); input.hasNextLong(); ) {
      new Random(input.nextLong()).longs(20000).forEach(all::add);
      System.out.println(all.parallelStream().mapToLong(each -> each % 1009).sum());
    }
  }
}`,
    )}java Work.java`,
  },
  {
    name: "Node.js",
    stays: /io_uring/,
    script: nodeProgram,
    remedy: { advice: "`kernel.io_uring_disabled=2`", script: `${withoutIoUring} ${nodeProgram}` },
  },
];

const joblib = (options: string): string =>
  python(`import math, sys
from joblib import Parallel, delayed
with Parallel(n_jobs=2${options}) as parallel:
    for line in sys.stdin:
        print(sum(parallel(delayed(math.isqrt)(int(line) ** power) for power in range(20))), flush=True)`);

const hdf5Writer = python(`import sys, h5py, numpy
with h5py.File("out.h5", "w") as out:
    for step, line in enumerate(sys.stdin):
        out[f"step{step}"] = numpy.arange(20000) * int(line)
with h5py.File("out.h5") as result:
    print([int(result[name][:].sum()) for name in result])`);

const listing = (entries: string): string =>
  python(`import os, sys, tempfile
with tempfile.TemporaryDirectory() as directory:
    for number in range(3000):
        open(f"{directory}/{number}", "w").close()
    seen = []
    for entry in ${entries}:
        seen.append(int(entry.name))
        if len(seen) % 100 == 0:
            sys.stdin.readline()
    print(len(seen), len(set(seen)), sum(seen))`);

const temporaryDatabase = (options: string): string =>
  python(`import sqlite3, sys, tempfile
with tempfile.TemporaryDirectory(${options}) as directory:
    database = sqlite3.connect(f"{directory}/work.db")
    database.execute("create table numbers (value)")
    for line in sys.stdin:
        with database:
            database.executemany("insert into numbers values (?)", [(int(line) * each,) for each in range(500)])
        print(database.execute("select count(*), sum(value) from numbers").fetchone(), flush=True)`);

const pythonLibraries: Workload[] = [
  {
    name: "`multiprocessing.Pool`",
    inShortCampaign: true,
    script: python(`import math, multiprocessing, sys
with multiprocessing.get_context("fork").Pool(2) as pool:
    for line in sys.stdin:
        print(sum(pool.map(math.factorial, range(int(line) % 300))) % 1000003, flush=True)`),
  },
  {
    name: "joblib",
    stays: /named semaphore/,
    script: joblib(""),
    remedy: {
      advice: '`backend="multiprocessing"` and a shared `temp_folder`',
      script: joblib(', backend="multiprocessing", temp_folder="."'),
    },
  },
  {
    name: "psutil",
    script: python(`import os, subprocess, sys, psutil
child = subprocess.Popen(["sleep", "9999"])
for line in sys.stdin:
    own = psutil.Process()
    print(own.name(), own.memory_info().rss > 1 << 20, [each.pid == child.pid for each in own.children()], flush=True)
child.kill()`),
  },
  {
    name: "h5py for reading",
    script: python(`import sys, h5py, numpy
with h5py.File("in.h5", "w") as out:
    out.create_dataset("data", data=numpy.arange(200000) ** 2, chunks=(1000,), compression="gzip")
with h5py.File("in.h5") as source:
    for line in sys.stdin:
        print(source["data"][int(line) * 10:][:50000].sum(), flush=True)`),
  },
  {
    name: "h5py for writing",
    stays: /holds a lock/,
    script: hdf5Writer,
    remedy: {
      advice: "`HDF5_USE_FILE_LOCKING=FALSE`",
      script: `export HDF5_USE_FILE_LOCKING=FALSE\n${hdf5Writer}`,
    },
  },
  {
    name: "`os.scandir` in a temporary directory",
    inShortCampaign: true,
    stays: /local directory/,
    script: listing("os.scandir(directory)"),
    remedy: { advice: "`list(os.scandir(…))`", script: listing("list(os.scandir(directory))") },
  },
];

const statements = (random: Random): string =>
  `create table if not exists numbers (value);
  insert into numbers select value * ${below(random, 9999)} % 1009 from generate_series(1, 3000);
  select count(*), sum(value), count(distinct value) from numbers;\n`;

const databases: Workload[] = [
  {
    name: "SQLite",
    inShortCampaign: true,
    input: statements,
    script: "sqlite3 -cmd 'pragma synchronous = off' work.db",
  },
  {
    name: "SQLite with WAL",
    input: statements,
    stays: /holds a lock/,
    script: "sqlite3 -cmd 'pragma journal_mode = wal' work.db",
    remedy: {
      advice: "`pragma journal_mode = delete`",
      script: "sqlite3 -cmd 'pragma journal_mode = delete' work.db",
    },
  },
  {
    name: "SQLite in a temporary directory",
    inShortCampaign: true,
    stays: /temporary database/,
    script: temporaryDatabase(""),
    remedy: { advice: "a shared directory", script: temporaryDatabase('dir="."') },
  },
  {
    name: "Git",
    input: (random, slice) => {
      const content = text(random);
      const commit = `commit refs/heads/main\ncommitter A <a@example.org> ${slice} +0000\ndata 0\n`;
      return `${commit}M 644 inline file${slice % 3}\ndata ${content.length}\n${content}\n`;
    },
    script: "git init -q -b main .; git fast-import --quiet; git fsck --strict; git rev-parse main",
  },
];

const lammps = "lmp -log none -screen none; cksum <final.data";

const science: Workload[] = [
  {
    name: "HMMER",
    input: (random, slice) =>
      times(30, (index) => `>s${slice}-${index}\n${mutated(random, protein, aminoAcids, 0.5)}\n`),
    script: `${file("query.fa", `>query\n${protein}`)}hmmbuild --amino --informat afa query.hmm query.fa >/dev/null
      hmmsearch --cpu 2 --tformat fasta query.hmm - | grep -v '^#'`,
  },
  {
    name: "BWA with SAMtools",
    input: (random, slice) =>
      times(300, (index) => {
        const start = below(random, genome.length - 100);
        return `>r${slice}-${index}\n${mutated(random, genome.slice(start, start + 100), "ACGT", 0.03)}\n`;
      }),
    script: `${file("genome.fa", `>genome\n${genome}`)}bwa index genome.fa 2>log
      bwa mem -t 2 -K 10000 genome.fa - 2>log | samtools sort -o sorted.bam; samtools view sorted.bam`,
  },
  {
    name: "GROMACS",
    script: `${file("topol.top", '#include "oplsaa.ff/forcefield.itp"\n#include "oplsaa.ff/spc.itp"\n[ system ]\nwater\n[ molecules ]\nSOL 216')}
${file("grompp.mdp", "nsteps = 600\nnstlog = 1\nnstcalcenergy = 1\nrcoulomb = 0.7\nrvdw = 0.7\ncoulombtype = reaction-field")}
      gmx -quiet grompp -c /usr/share/gromacs/top/spc216.gro -maxwarn 9 >log 2>&1; ln -s /dev/fd/3 md.log
      ${pacedOutput("gmx -quiet -nobackup mdrun -ntmpi 1 -ntomp 1 -reprod -pin off 3>&1 >log 2>&1", 9000)} | grep -A1 'Kinetic En'
      cat confout.gro`,
  },
  {
    name: "LAMMPS",
    stays: /listens on a TCP port/,
    input: (random, slice) =>
      slice > 0
        ? "run 20\nwrite_data final.data\n"
        : `lattice fcc 0.8442\nregion box block 0 5 0 5 0 5\ncreate_box 1 box\ncreate_atoms 1 box\nmass 1 1.0
          velocity all create 3.0 ${1 + below(random, 9999)}\npair_style lj/cut 2.5\npair_coeff 1 1 1.0 1.0\nfix 1 all nve\n`,
    script: lammps,
    remedy: {
      advice: "`OMPI_MCA_btl=self` and a shared `TMPDIR`",
      script: `export OMPI_MCA_btl=self TMPDIR=$PWD\n${lammps}`,
    },
  },
  {
    name: "CaDiCaL",
    // Nine pigeons do not fit into eight holes. The output is the proof.
    script: `${file(
      "pigeons.cnf",
      `p cnf 72 297\n${times(9, (pigeon) => `${times(8, (hole) => `${pigeon * 8 + hole + 1} `)}0\n`)}${times(
        8,
        (hole) =>
          times(9, (one) => times(one, (other) => `-${one * 8 + hole + 1} -${other * 8 + hole + 1} 0\n`)),
      )}`,
    )}${pacedOutput("cadical -q --no-binary pigeons.cnf - || echo $?", 50_000)} | cksum`,
  },
];

const media: Workload[] = [
  { name: "zstd", input: text, script: "zstd -9 -T2 -B512KiB" },
  { name: "bzip2", input: text, script: "bzip2 -1 | tee packed | bzip2 -d | cksum; cksum packed" },
  {
    name: "xz",
    input: text,
    stays: /Landlock/,
    script: "xz -1 -T2 --block-size=256KiB",
    remedy: { advice: "`zstd --format=xz`", script: "zstd --format=xz -1" },
  },
  {
    name: "FFmpeg with x264",
    input: text,
    script: `head -c 1572864 | ffmpeg -v error -f rawvideo -pix_fmt gray -s 128x96 -i - -c:v libx264 -preset veryfast -threads 2 -f h264 -`,
  },
  {
    name: "POV-Ray",
    script: `${file(
      "scene.pov",
      `#version 3.7; global_settings { assumed_gamma 1 } camera { location <0, 1, -4> look_at 0 } light_source { <4, 6, -4> rgb 1 }
plane { y, -1 pigment { checker rgb 0 rgb 1 } } sphere { <clock, 0, 0>, 1 pigment { rgb <1, 0, 0> } finish { reflection 0.4 } }`,
    )}${pacedOutput("povray scene.pov -D +W240 +H180 +FP +KFF3 +WT2 +O- 2>log", 16_000)} | grep -av '^#' | cksum`,
  },
];

const makefile = file(
  "Makefile",
  `sum: $(addsuffix .o,$(shell seq -f part%g 16))
\t@echo 'int total; int printf(const char *, ...); int main() { printf("%d", total); }' | gcc -x c - -x none $^ -o $@
%.o:
\t@n=$$(dd bs=5 count=1 iflag=fullblock status=none <&8); \\
\techo "extern int total; __attribute__((constructor)) static void add() { total += $$n; }" | gcc -x c -c - -o $@`,
);

const scratchFile = (name: string): string =>
  `work=${name}; while read -r number; do echo $number >>$work; done; awk '{ sum += $1 } END { print NR, sum }' $work; rm $work`;

const countLines = 'part=0; while read -r _; do part=$((part + 1)); wc -l <"$1/$part"; done';

const shellTools: Workload[] = [
  { name: "`sort` with temporary files", inShortCampaign: true, input: text, script: "sort -n -S 1M" },
  {
    name: "`xargs -P`",
    script: `xargs -P 3 -I N sh -c 'seq N | cksum' | sort`,
  },
  { name: "GNU parallel", script: "parallel --will-cite -k -j 2 'seq {} | cksum'" },
  {
    name: "`make -j` with GCC",
    // Two recipes read the input at once, so each line has the size of one read.
    input: (random) => `${1000 + below(random, 9000)}\n`,
    stays: /named pipe/,
    script: `${makefile}make -j2 8<&0; ./sum`,
    remedy: {
      advice: "`--jobserver-style=pipe`",
      script: `${makefile}make -j2 --jobserver-style=pipe 8<&0; ./sum`,
    },
  },
  {
    name: "Bash with background processes and logs",
    inShortCampaign: true,
    script: `exec 3>>log; coproc { sum=0; while read -r n; do sum=$((sum + n)); echo $sum; echo "child $n" >&3; done; }
      (sleep 9999 & echo $! >orphan)
      while read -r n; do echo $n >&\${COPROC[1]}; read -r sum <&\${COPROC[0]}; echo $sum >>sums; done
      kill $(cat orphan); cat log sums`,
  },
  {
    name: "`ps` and `pgrep`",
    inShortCampaign: true,
    script: `sleep 9999 & child=$!
      while read -r _; do ps -o comm= -p $$; pgrep -P $$ | grep -cx $child; done; kill $child`,
  },
  {
    name: "`flock` on a temporary file",
    inShortCampaign: true,
    script: `lock=$(mktemp); exec 9>$lock; flock 9
      while read -r n; do flock -n $lock echo "$n: the lock is lost" || echo "$n: held"; done; rm $lock`,
  },
  {
    name: "A script that writes `/tmp/work.$$`",
    inShortCampaign: true,
    stays: /not shared/,
    script: scratchFile("/tmp/work.$$"),
    remedy: { advice: "`mktemp`", script: scratchFile("$(mktemp)") },
  },
  {
    name: "A command that names a local directory",
    inShortCampaign: true,
    stays: /not shared/,
    arguments: [homeOnlyDirectory],
    script: countLines,
    remedy: {
      advice: "a shared directory",
      script: `mkdir run1; for part in $(seq 20); do seq $part 100 >run1/$part; done; set -- run1; ${countLines}`,
    },
  },
];

export const workloads: readonly Workload[] = [
  interpreters,
  pythonLibraries,
  databases,
  science,
  media,
  shellTools,
].flat();
