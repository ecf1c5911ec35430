#!/usr/bin/perl
# apt-mirrors.pl ROOT [MIRRORS]: points the APT sources of the tree ROOT at the mirrors in the directory MIRRORS, which
# server/nodes/image/mirrors/mirror-files.ts has written. Without MIRRORS, it restores the sources.
#
# Entries for a distribution's own archive are commented out, and copies with the mirror's URL go into two files of their own. All other
# entries, and changes that a script makes meanwhile, stay. This needs only perl-base, which every Debian and Ubuntu system has.
use strict;
use warnings;

my ($root, $mirrors) = @ARGV;
my $off = '#provision-mirror# ';
my $copies = "$root/etc/apt/sources.list.d/provision-build-mirrors";
# Debian's cloud images name their archives in the files of /etc/apt/mirrors.
my %archives = (
    debian => qr{https?://(?:(?:[\w-]+\.)?deb|httpredir|ftp(?:\.\w+)?)\.debian\.org/debian|mirror\+file:/+etc/apt/mirrors/debian\.list},
    debianSecurity => qr{https?://(?:(?:[\w-]+\.)?deb\.debian\.org/debian-security|security\.debian\.org(?:/debian-security)?)|mirror\+file:/+etc/apt/mirrors/debian-security\.list},
    ubuntu => qr{https?://(?:(?:[\w-]+\.)*archive|security)\.ubuntu\.com/ubuntu},
    ubuntuPorts => qr{https?://(?:[\w-]+\.)*ports\.ubuntu\.com/ubuntu-ports},
);
my ($keyring) = grep { -e } map { "$mirrors/keyring.$_" } defined $mirrors ? qw(asc gpg) : ();

sub read_file {
    open my $file, '<', $_[0] or die "cannot read $_[0]: $!\n";
    local $/;
    return scalar <$file>;
}

sub write_file {
    open my $file, '>', $_[0] or die "cannot write $_[0]: $!\n";
    print {$file} $_[1] and close $file or die "cannot write $_[0]: $!\n";
}

sub files_in {
    opendir my $directory, $_[0] or return;
    return map { "$_[0]/$_" } sort grep { /\.(?:list|sources)$/ } readdir $directory;
}

# apt-helper uses the proxy, the credentials and the certificates that apt-get will use.
sub has_any_file {
    my ($url, $suite, @names) = @_;
    my $probe = "$root/tmp/provision-mirror-probe";
    for my $name (@names) {
        my $status = system 'sh', '-c', '"$@" >/dev/null 2>&1', 'sh', '/usr/lib/apt/apt-helper',
            '-oAcquire::Retries=1', 'download-file', "$url/dists/$suite/$name", $probe;
        unlink $probe, "$probe.FAILED";
        return 1 if $status == 0;
    }
    return 0;
}

# Debian's installer enables source packages, which most mirrors leave out.
sub has_sources {
    my ($url, @suites) = @_;
    return !grep { !has_any_file($url, $_, map { "main/source/Sources$_" } '.xz', '.gz', '') } @suites;
}

# Returns the mirror's URL for an entry and the suites to take from it, or nothing if no mirror replaces the entry.
# Many mirrors have only the release itself, so its updates are optional, unless the mirror is there just for them.
sub replacement {
    my ($uri, @suites) = @_;
    my ($name) = grep { $uri =~ m{^$archives{$_}/?$} && -e "$mirrors/$_" } keys %archives or return;
    chomp(my $url = read_file("$mirrors/$name"));
    return ($url, @suites) if $name eq 'debianSecurity' && !-e "$mirrors/$name.guess";
    my $optional = @suites > 1 ? qr/-(?:updates|security|backports)$/ : qr/-(?:updates|security)$/;
    my @found;
    for my $suite (@suites) {
        if ($suite !~ $optional || has_any_file($url, $suite, qw(InRelease Release))) {
            push @found, $suite;
        } elsif ($suite =~ /-security$/) {
            print STDERR "W: the mirror has no suite $suite, so this build installs no security updates\n";
        }
    }
    return ($url, @found);
}

# A copy of an archive outlives the week for which its index is valid, so the copies of the entries ignore that date.
# They also skip the indexes of command-not-found, appstream and apt-file, because apt fails if a mirror has left one out.
my %copied = (list => '', sources => '');

sub replace_line {
    my ($line) = @_;
    my ($type, $options, $uri, $suite, $rest) = $line =~ /^\s*(deb|deb-src)\s+(?:\[([^\]]*)\]\s*)?(\S+)\s+(\S+)(.*)/ or return $line;
    my ($url, $found) = replacement($uri, $suite) or return $line;
    my @options = grep { !(defined $keyring && /^signed-by=/) } split ' ', $options // '';
    push @options, 'check-valid-until=no', 'target=Packages,Sources', defined $keyring ? 'signed-by=' . $keyring =~ s/ /%20/gr : ();
    $copied{list} .= "$type [@options] $url $suite$rest\n" if defined $found && ($type eq 'deb' || has_sources($url, $found));
    return "$off$line";
}

sub replace_stanza {
    my ($stanza) = @_;
    my ($uri) = $stanza =~ /^URIs:[ \t]*(\S+)/mi or return $stanza;
    my ($suites) = $stanza =~ /^Suites:(.*)/mi or return $stanza;
    my ($url, @found) = replacement($uri, split ' ', $suites) or return $stanza;
    my @types = grep { $_ ne 'deb-src' || has_sources($url, @found) } split ' ', ($stanza =~ /^Types:(.*)/mi)[0] // '';
    my $replaced = join '|', qw(Types URIs Suites Check-Valid-Until Targets), defined $keyring ? 'Signed-By' : ();
    my $kept = "$stanza\n" =~ s/^(?:$replaced):.*\n(?:[ \t].*\n)*//gmir =~ s/^(?:#.*)?\n//gmr;
    my $signed_by = defined $keyring ? "Signed-By: $keyring\n" : '';
    $copied{sources} .= "${kept}Types: @types\nURIs: $url\nSuites: @found\nCheck-Valid-Until: no\nTargets: Packages Sources\n$signed_by\n"
        if @types && @found;
    return $stanza =~ s/^(?=.)/$off/gmr;
}

unlink "$copies.list", "$copies.sources";
for my $file (grep { -f } "$root/etc/apt/sources.list", files_in("$root/etc/apt/sources.list.d")) {
    my $before = read_file($file);
    my $text = $before =~ s/^\Q$off//gmr;
    if (defined $mirrors) {
        $text = join '', $file =~ /\.list$/
            ? map { replace_line($_) } split /^/, $text
            : map { replace_stanza($_) } split /(?<=\n\n)/, $text;
    }
    write_file($file, $text) if $text ne $before;
}
print STDERR "W: the mirror is not used, because no APT source of the image names an archive that it replaces\n"
    if defined $mirrors && !grep { $_ ne '' } values %copied;
for my $format (grep { $copied{$_} ne '' } keys %copied) {
    -d "$root/etc/apt/sources.list.d" or mkdir "$root/etc/apt/sources.list.d";
    write_file("$copies.$format", $copied{$format});
}
