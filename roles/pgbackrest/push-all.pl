#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# push-all FILE archives WAL in several repositories. Each has a configuration, a spool and a lock
# of its own, so one that is gone does not hold up the others. PostgreSQL keeps a segment until
# all have it. When too much waits, those that have taken nothing for five minutes do without it;
# when twice as much waits, all that lack it do.
use strict;
use warnings;
use IO::Socket::IP;
use POSIX qw(_exit strftime);

my $stanza = '{{ .Stanza }}';
my %at = ({{ range .Pushes }}'{{ .Name }}' => [{{ .At }}], {{ end }}); # no address: a folder
my $limit = {{ .QueueMB }} << 20; # bytes that may wait
my $locks = '{{ .Locks }}';
my $log = "/var/log/pgbackrest/$stanza-push-all.log";
my ($patience, $pause) = (300, 60); # seconds until a repository counts as gone, and between tries then

my ($file) = @ARGV;
my $now = time;
# Before a former leader follows another, Patroni archives what waits there, one file after the
# other, by paths from the root.
my $former = $file =~ m{^(/.*)/pg_wal/} && chdir $1;
my $alone = ($ENV{PGBACKREST_ARCHIVE_ASYNC} // 'y') eq 'n'; # other segments there must not be archived

# PostgreSQL takes an exit code above 125 for the end of its archiver, and die may have one.
sub fail { warn "$_[0]\n"; exit 1 }

-e "$locks/$_.stop" and fail('`pgbackrest stop` was run here: `pgbackrest start` as postgres ends that') for $stanza, 'all';
open my $control, '<:raw', 'global/pg_control' or fail("global/pg_control: $!");
read $control, my $start, 8;
my $system = unpack 'Q', $start; # the spool of a former cluster has the same names

# A file for each repository that fails has the time of the first failure (mtime) and of the last
# try (atime). An old try says nothing: this server may not have led since.
sub failing {
    my @s = stat "$locks/failing-$_[0]";
    return @s && $now - $s[8] < $patience ? @s[8, 9] : ($now, $now);
}

sub gone { my (undef, $since) = failing($_[0]); return $now - $since >= $patience }

sub note {
    my ($name, $has) = @_;
    my ($path, $since) = ("$locks/failing-$name", (failing($name))[1]);
    return unlink $path if $has;
    open my $out, '>>', $path or return;
    utime $now, $since, $path;
}

# A restore empties this folder: what it says of WAL may be about another past.
sub spool { return "/var/spool/pgbackrest/archive/$stanza/$_[0]/$system" }

# push_to returns the repositories that have the file.
sub push_to {
    my ($path, $wait, @names) = @_;
    my (%name, @has);
    for (@names) {
        my $pid = fork // next;
        $name{$pid} = $_;
        next if $pid;
        exec 'pgbackrest', "--config=/etc/pgbackrest/push-$_.conf", "--stanza=$stanza", "--archive-timeout=$wait",
            ($alone ? () : '--spool-path=' . spool($_)), 'archive-push', $path or _exit(1);
    }
    while ((my $pid = wait) > 0) { push @has, $name{$pid} if $? == 0 }
    return @has;
}

sub answers {
    my ($host, $port) = @{$at{$_[0]}};
    return !$host || IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => 2);
}

# stopping returns since when the server stops, 0 if it does not.
sub stopping {
    open my $in, '<', 'postmaster.pid' or return 0;
    return grep({ /^stopping/ } <$in>) ? (stat $in)[9] : 0;
}

mkdir $locks, 0770;
opendir my $dir, 'pg_wal/archive_status' or fail("pg_wal/archive_status: $!");
my @waits = sort map { /^([0-9A-F]{24})\.ready$/ } readdir $dir;
my $much = @waits ? @waits * (-s "pg_wal/$waits[-1]" || 0) / $limit : 0;
$much = 3 if $ENV{WAL_DISK_FULL};
my $stops = stopping();
my @all = sort keys %at;
my @try = grep { !($former || $much > 1) || !gone($_) || $now - (failing($_))[0] >= $pause } @all;
# PostgreSQL waits for this when it stops, and others wait for one that is gone.
my @asked = grep { !$stops && !-e "$locks/failing-$_" || answers($_) } @try;
# PostgreSQL would try six times before it stops, so a repository that fails gets one try.
@asked = grep { ((stat "$locks/failing-$_")[8] // 0) < $stops } @asked if $stops and not $former;

my $wait = $much > 2 ? 2 : $stops ? 15 : 30;
my %has = map { $_ => 1 } push_to($file, $wait, @asked);
note($_, $has{$_}) for @try;
my @lack = grep { !$has{$_} } @all;
exit 0 unless @lack;
exit 1 if $former; # the limit is for the disk of a leader

# PostgreSQL asks for the oldest segment only. pgBackRest archives all that wait when it is asked
# for one that the repository lacks.
for my $name ($former ? () : keys %has) {
    my $out = spool($name) . "/archive/$stanza/out";
    my ($next) = grep { !-e "$out/$_.ok" } @waits;
    push_to("pg_wal/$next", $wait, $name) if $next;
}
my $why = $much > 2 || $much > 1 && !grep({ !gone($_) } @lack) ? 'too much waits' : '';
# The next leader takes for archived what this one has. If it is this one again, nothing is lost.
$why = 'this server stops' if $stops && %has;
exit 1 unless $why;
my $said = "dropped WAL file '$file' for " . join(', ', @lack) . ": $why";
warn "$said\n";
if (open my $out, '>>', $log) { print $out strftime('%Y-%m-%d %H:%M:%S.000', localtime), " P00   WARN: $said\n" }
exit($stops ? 1 : 0);
