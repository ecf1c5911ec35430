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
my %archives = (
    debian => qr{(?:deb|ftp(?:\.\w+)?)\.debian\.org/debian},
    debianSecurity => qr{(?:deb|security)\.debian\.org/debian-security},
    ubuntu => qr{(?:(?:\w+\.)?archive|security)\.ubuntu\.com/ubuntu},
    ubuntuPorts => qr{ports\.ubuntu\.com/ubuntu-ports},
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
sub has_suite {
    my ($url, $suite) = @_;
    my $probe = "$root/tmp/provision-mirror-probe";
    for my $name (qw(InRelease Release)) {
        my $status = system 'sh', '-c', '"$@" >/dev/null 2>&1', 'sh', '/usr/lib/apt/apt-helper',
            '-oAcquire::Retries=1', 'download-file', "$url/dists/$suite/$name", $probe;
        unlink $probe, "$probe.FAILED";
        return 1 if $status == 0;
    }
    return 0;
}

# Returns the mirror's URL for an entry and the suites to take from it, or nothing if no mirror replaces the entry.
# Many mirrors have only the release itself, so its updates are optional, unless the mirror is there just for them.
sub replacement {
    my ($uri, @suites) = @_;
    my ($name) = grep { $uri =~ m{^https?://$archives{$_}/?$} && -e "$mirrors/$_" } keys %archives or return;
    chomp(my $url = read_file("$mirrors/$name"));
    return ($url, @suites) if $name eq 'debianSecurity' && !-e "$mirrors/$name.guess";
    my $optional = @suites > 1 ? qr/-(?:updates|security|backports)$/ : qr/-(?:updates|security)$/;
    my @found;
    for my $suite (@suites) {
        if ($suite !~ $optional || has_suite($url, $suite)) {
            push @found, $suite;
        } elsif ($suite =~ /-security$/) {
            print STDERR "W: the mirror has no suite $suite, so this build installs no security updates\n";
        }
    }
    return ($url, @found);
}

# A copy of an archive outlives the week for which its index is valid, so the copies of the entries ignore that date.
my %copied = (list => '', sources => '');

sub replace_line {
    my ($line) = @_;
    my ($type, $options, $uri, $suite, $rest) = $line =~ /^\s*(deb|deb-src)\s+(?:\[([^\]]*)\]\s*)?(\S+)\s+(\S+)(.*)/ or return $line;
    my ($url, $found) = replacement($uri, $suite) or return $line;
    my @options = grep { !(defined $keyring && /^signed-by=/) } split ' ', $options // '';
    push @options, 'check-valid-until=no', defined $keyring ? 'signed-by=' . $keyring =~ s/ /%20/gr : ();
    $copied{list} .= "$type [@options] $url $suite$rest\n" if defined $found;
    return "$off$line";
}

sub replace_stanza {
    my ($stanza) = @_;
    my ($uri) = $stanza =~ /^URIs:[ \t]*(\S+)/mi or return $stanza;
    my ($suites) = $stanza =~ /^Suites:(.*)/mi or return $stanza;
    my ($url, @found) = replacement($uri, split ' ', $suites) or return $stanza;
    my $replaced = join '|', qw(URIs Suites Check-Valid-Until), defined $keyring ? 'Signed-By' : ();
    my $kept = "$stanza\n" =~ s/^(?:$replaced):.*\n(?:[ \t].*\n)*//gmir =~ s/^(?:#.*)?\n//gmr;
    my $signed_by = defined $keyring ? "Signed-By: $keyring\n" : '';
    $copied{sources} .= "${kept}URIs: $url\nSuites: @found\nCheck-Valid-Until: no\n$signed_by\n" if @found;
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
for my $format (grep { $copied{$_} ne '' } keys %copied) {
    -d "$root/etc/apt/sources.list.d" or mkdir "$root/etc/apt/sources.list.d";
    write_file("$copies.$format", $copied{$format});
}
