#!/usr/bin/perl
# emulate.pl ARCHITECTURE HANDLER COMMAND...: runs COMMAND so that it and its children can start programs of ARCHITECTURE in any root
# directory. If the kernel does not run them already, COMMAND gets a user namespace with its own binfmt_misc (Linux 6.7 or newer), in
# which the handler from the binfmt.d(5) file HANDLER is registered. The rest of the machine does not see that handler.
use strict;
use warnings;

my ($architecture, $handler, @command) = @ARGV;
my ($unshare, $prctl) = `uname -m` =~ /^x86_64/ ? (272, 157) : (97, 167);
my $binfmt = "/proc/sys/fs/binfmt_misc";

sub lines_of {
    open my $file, "<", $_[0] or die "$_[0]: $!\n";
    return <$file>;
}

sub write_to {
    open my $file, ">", $_[0] or die "$_[0]: $!\n";
    syswrite $file, $_[1] or die "$_[0]: $!\n";
}

# The directory of arch-test has only a tiny program for each architecture. So one starts there only if its handler has the flag F and
# a static interpreter, which a build needs.
sub runs_in_chroot {
    my $child = open(my $output, "-|") // die "fork: $!\n";
    if ($child == 0) {
        chroot "/usr/lib/arch-test" and chdir "/" or die "chroot: $!\n";
        no warnings "exec";
        exec { "/$architecture" } $architecture or exit 1;
    }
    return (<$output> // "") =~ /^ok/;
}

# inside.sh makes the terminal that of a new session. In a user namespace it may do so only if no session has the terminal.
sub release_terminal {
    local $SIG{HUP} = "IGNORE";
    ioctl STDIN, 0x5422, 0 or die "cannot release the terminal: $!\n"; # TIOCNOTTY
}

# Every user and group keeps its ID. Only a process outside the new namespace may write such a map.
sub enter_namespaces {
    my $parent = $$;
    pipe my $wait, my $signal or die "pipe: $!\n";
    my $mapper = fork // die "fork: $!\n";
    if ($mapper == 0) {
        close $signal;
        sysread $wait, my $byte, 1 or exit 1;
        for my $map ("uid_map", "gid_map") {
            my @ranges = map { my ($first, undef, $count) = split; "$first $first $count\n" } lines_of("/proc/self/$map");
            write_to("/proc/$parent/$map", join "", @ranges);
        }
        exit 0;
    }
    syscall($unshare, 0x10000000 | 0x20000) == 0 or die "cannot create a user namespace: $!\n"; # CLONE_NEWUSER, CLONE_NEWNS
    syswrite $signal, "1";
    waitpid $mapper, 0;
    exit 1 if $? != 0;
}

# The kernel drops the handlers with the last mount of binfmt_misc, and a sandbox unmounts everything. So a process stays behind in
# this mount namespace until COMMAND exits.
sub hold_mount {
    my $parent = $$;
    return if (fork // die "fork: $!\n") != 0;
    $SIG{$_} = "IGNORE" for qw(INT QUIT HUP TERM);
    close $_ for *STDIN, *STDOUT, *STDERR;
    syscall($prctl, 1, 9, 0, 0, 0); # PR_SET_PDEATHSIG, SIGKILL
    sleep while getppid == $parent;
    exit 0;
}

if (!runs_in_chroot()) {
    my ($entry) = grep { /^:/ } lines_of($handler);
    release_terminal() if $ENV{INSIDE_TERMINAL};
    enter_namespaces();
    system("mount", "-t", "binfmt_misc", "binfmt_misc", $binfmt) == 0 or exit 1;
    write_to("$binfmt/register", $entry);
    runs_in_chroot() or die "the handler in $handler does not work in a chroot\n";
    hold_mount();
}
exec { $command[0] } @command or die "$command[0]: $!\n";
