#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# PostgreSQL runs this: `wal push FILE` archives a segment, `wal get NAME FILE` brings one back.
# A server that takes over first asks for WAL, and one that stops first archives what it has. A
# repository that is gone or hangs must not hold them up, so then this fails soon: PostgreSQL
# keeps the segment, or streams it from another server.
use strict;
use warnings;
use IO::Socket::IP;

my $stanza = '{{ .Stanza }}';
my %at = ({{ range .Places }}{{ .Number }} => [{{ .At }}], {{ end }}); # by the repository's number; no address: a folder
my $longest = 15; # seconds for a segment of 16 MB
my ($verb, @files) = @ARGV;
# A server in recovery asks often, and nobody can write while one takes over. So it skips a
# repository that did not answer in the last 10 seconds. pg_rewind, which passes an absolute path,
# always tries it: it would fail for good without an answer.
my $often = $verb eq 'get' && $files[1] !~ m{^/};
my $silent = '/run/postgresql/pgbackrest-silent-'; # the repository did not answer at the time of this file

# stopping returns since when the server stops, 0 if it does not.
sub stopping {
    open my $in, '<', 'postmaster.pid' or return 0;
    return grep({ /^stopping/ } <$in>) ? (stat $in)[9] : 0;
}

sub silence {
    open my $out, '>', $silent . $_[0] or return;
    close $out;
}

sub answers {
    my ($host, $port) = @{$at{$_[0]}} or return 1;
    my $then = (stat $silent . $_[0])[9];
    return 0 if $often and defined $then and abs(time - $then) < 10;
    return 1 if IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => $often ? 1 : 2);
    silence($_[0]);
    return 0;
}

# A server that was promoted while another leads must not archive its timeline: each server that
# starts would follow that one, and in the end nobody could lead. PostgreSQL archives the history of a
# timeline before its WAL, so nothing of it gets there.
sub members {
    return eval { require JSON::PP; JSON::PP::decode_json(`timeout 10 patronictl -c /etc/patroni/config.yml list -f json 2>/dev/null`) };
}

# leader returns the member that leads, if it is another one.
sub leader {
    my ($leader) = grep { $_->{Role} =~ /Leader/ } @{$_[0] // []};
    return $leader && $leader->{Member} ne '{{ .Member }}' ? $leader : undef;
}

sub refuse { warn "another member leads: the timeline of this server is not archived\n"; exit 1 }

# stray reports whether another member leads. Without an answer the last one counts: PostgreSQL tries
# again and again, and on a busy host one of the answers comes too late.
sub stray {
    my $refused = '/run/postgresql/pgbackrest-refused-' . ($files[0] =~ s{.*/}{}r);
    my $members = members() or return -e $refused;
    unless (leader($members)) { unlink $refused; return 0 }
    if (open my $out, '>', $refused) { close $out }
    return 1;
}

# lineage returns the timelines that a history names, each with its end.
sub lineage {
    open my $in, '<', $_[0] or return '';
    return join '', map { m{^(\d+\t[0-9A-F]+/[0-9A-F]+)} ? "$1\n" : () } <$in>;
}

# leads returns the lineage of the leader, with its own timeline; nothing if no other member leads.
sub leads {
    my $known = '/run/postgresql/pgbackrest-leads';
    if (abs(time - ((stat $known)[9] // 0)) > 60) { # this runs for each segment
        my ($timeline, $history) = (0, "$known.history");
        unlink $history;
        for my $try (1 .. 15) { # a new leader soon says its timeline, and archives the history
            exit 1 unless grep { answers($_) } keys %at;
            my $members = members();
            my $leader = leader($members);
            return if $members && !$leader;
            $timeline = $leader->{TL} || 0 if $leader;
            last if $timeline == 1;
            my @codes = map { # one that hangs must not keep this server from following
                system 'timeout', '--foreground', '--signal=KILL', $longest, 'pgbackrest', 'archive-get', "--stanza=$stanza", "--repo=$_", '--no-archive-async', '--io-timeout=5',
                    sprintf('%08X.history', $timeline), $history;
            } $timeline ? grep { answers($_) } sort keys %at : ();
            last if grep { !$_ } @codes;
            exit 1 if $try == 15 or grep { $_ != 256 } @codes; # 256 is that there is no such file
            sleep 2;
        }
        open my $out, '>', $known or die "$known: $!\n";
        print $out lineage($history), "$timeline\t";
        close $out or die "$known: $!\n";
    }
    open my $in, '<', $known or return;
    local $/;
    return <$in>;
}

# Before a former leader follows another, Patroni archives what only that one has. Only the timelines from
# which the leader comes may get there: it may have given another one the same number.
sub former {
    chdir $_[0];
    my $leads = leads() or return;
    my $shared = sub {
        my $timeline = hex substr $_[0], 0, 8;
        return index($leads, lineage('pg_wal/' . substr($_[0], 0, 8) . '.history') . "$timeline\t") == 0;
    };
    refuse() unless $shared->($files[0] =~ m{([^/]+)$});
    # pgBackRest would archive all that waits.
    $ENV{PGBACKREST_ARCHIVE_ASYNC} = 'n' if grep { !$shared->(m{([^/]+)$}) } glob 'pg_wal/archive_status/*.ready';
}

# full reports whether the disk is nearly full, and WAL has waited for ten minutes. The limit to the WAL that waits does
# not help then: PostgreSQL would run out of space before it is reached.
sub full {
    my ($since) = sort { $a <=> $b } map { (stat)[10] // time } glob 'pg_wal/archive_status/*.ready';
    return 0 unless defined $since and time - $since > 600;
    return `df --output=avail,size --block-size=1M pg_wal/` =~ /(\d+)\s+(\d+)/ && $1 < $2 / 20 && $1 < 10240;
}

{{ if not .Pushes -}}
# If more waits than the limit, pgBackRest drops all of it. After an outage, a backup host takes it soon, so
# it has until twice the limit. pgBackRest looks only when it begins to archive what waits, and as much may be
# written until it has, so the disk must have room for that.
sub more {
    my ($number) = grep { @{$at{$_}} } keys %at or return;
    my ($limit, $waits) = ({{ .QueueMB }}, 0); # MiB
    $waits += (-s s{archive_status/(.*)\.ready$}{$1}r || 0) / 2**20 for glob 'pg_wal/archive_status/*.ready';
    return unless $waits > $limit / 2 and `df --output=avail --block-size=1M pg_wal/` =~ /(\d+)/ and $1 > 2 * $waits and answers($number);
    return '--archive-push-queue-max=' . 2 * $limit . 'MiB';
}

my $failed = '/run/postgresql/pgbackrest-failed'; # WAL could not be archived at the time of this file

# archive runs pgBackRest, and ends it if a server that stops has to wait too long.
sub archive {
    my $pid = fork // exit 1;
    unless ($pid) { exec 'pgbackrest', 'archive-push', "--stanza=$stanza", @_ or exit 1 }
    my $left = $longest;
    local $SIG{ALRM} = sub { kill 'KILL', $pid if stopping() and --$left <= 0; alarm 1 };
    alarm 1;
    waitpid $pid, 0;
    my $code = $? & 127 ? 1 : $? >> 8;
    alarm 0;
    if ($code and open my $out, '>', $failed) { close $out }
    return $code;
}

{{ end -}}
if ($verb eq 'push') {
    former($1) if $files[0] =~ m{^(/.*)/pg_wal/};
    refuse() if $files[0] =~ /^pg_wal.*\.history$/ and stray();
{{- if .Pushes }}
    $ENV{WAL_DISK_FULL} = full() unless $files[0] =~ m{^/};
    exec '{{ .Push }}', @files or die "{{ .Push }}: $!\n";
{{- else }}
    # A former leader has paths from the root. The limit to what waits is for the disk of a leader.
    if ($files[0] =~ m{^/}) {
        exec 'pgbackrest', 'archive-push', "--stanza=$stanza", '--reset-archive-push-queue-max', @files or die "pgbackrest: $!\n";
    }
    # PostgreSQL would try six times before it stops, and nobody can write meanwhile.
    my $stops = stopping();
    if ($stops and (((stat $failed)[9] // 0) >= $stops or not grep { answers($_) } keys %at)) {
        warn "the repository does not take the WAL: it is archived when a server leads again\n";
        exit 1; # PostgreSQL takes a code above 125 for the end of its archiver, and die may have one
    }
    my $full = full();
    # The repository may be back. With the lower limit, pgBackRest drops all before it tries.
    exit 0 if $full and !archive('--archive-timeout=15', @files);
    exit archive($full ? '--archive-push-queue-max=1MiB' : more(), @files);
{{- end }}
}
my @limit = $files[1] =~ m{^/} ? () : ('timeout', '--foreground', '--signal=KILL', $longest);
my @failed;
for my $repository (grep { answers($_) } sort keys %at) {
    system @limit, 'pgbackrest', 'archive-get', "--stanza=$stanza", "--repo=$repository", '--no-archive-async', '--io-timeout=5', @files;
    exit 0 unless $?;
    push @failed, $repository if $? & 127 or $? >> 8 > 1; # 1 is that there is no such file
}
silence($_) for @failed;
exit 1; # PostgreSQL would end at more than 125
