#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# Writes how many segments of WAL each repository lacks. A restore cannot pass the first of them, so
# this has a backup taken if there is none since then.
#
# All WAL since the oldest backup is kept, so older WAL may be gone. Each look lists the whole
# archive, which has a folder for 256 segments: 100,000 segments are 400 requests to S3, and 70 MB
# of memory.
use strict;
use warnings;
use JSON::PP;

my $stanza = '{{ .Stanza }}';
my %repositories = ({{ range $number, $name := .Names }}{{ $number }} => '{{ $name }}', {{ end }});
my $folder = '{{ .Looked }}';
my $file = "$folder/pgrun_missing.prom";
my $began = time;
my $patience = 600; # for so many seconds, later segments may overtake one
my @as = ('runuser', '-u', '{{ .User }}', '--');
{{- if .Leads }}
if (system @as, '{{ .Take }}', 'leads') { # another host takes the backups now
    unlink $file;
    exit 0;
}
{{- end }}

# ask runs pgBackRest, and passes on what it prints in parts that end with a separator.
sub ask {
    my ($separator, $use, @command) = @_;
    open my $from, '-|', @as, 'pgbackrest', @command or die "runuser: $!\n";
    local $/ = $separator;
    while (my $part = <$from>) { $use->($part) }
    close $from or die "pgbackrest $command[0] failed\n";
}

# bits returns the size of segments as a power of two: 0/5000028 is in segment 5 if it is 24.
sub bits {
    for my $backup (@_) {
        my $number = hex substr $backup->{archive}{start}, 16;
        my ($low) = ($backup->{lsn}{start} // '') =~ m{/(.+)} or next;
        for (20 .. 30) { return $_ if $number && hex($low) >> $_ == $number }
    }
    return;
}

# number counts the segments from the beginning of all WAL.
sub number {
    my ($bits, $high, $low) = @_;
    return (hex($high) << 32 - $bits) + $low;
}

# timelines returns those that led to the newest, each with its first segment and the first of the
# next one. Both have the segment in which one follows the other; a restore takes the later one's.
sub timelines {
    my ($bits, $newest, @get) = @_;
    my ($first, %range) = 0;
    ask("\n", sub {
        my ($timeline, $high, $low) = $_[0] =~ m{^(\d+)\t([0-9A-F]+)/([0-9A-F]+)} or return;
        my $next = number($bits, $high, hex($low) >> $bits);
        $range{$timeline} = [$first, $next];
        $first = $next;
    }, @get) if @get;
    $range{$newest} = [$first, 2**62];
    return %range;
}

# gaps counts what is missing in a list of segments since a certain one. Those that never arrived are
# missing too. A time in the future is that of a wrong clock.
sub gaps {
    my ($next, @segments) = @_;
    my $missing = 0;
    for (@segments) {
        my ($number, $arrived) = @$_;
        next if $number < $next;
        $missing += $number - $next + !$arrived if abs($began - $arrived) > $patience;
        $next = $number + 1;
    }
    return $missing;
}

# lacks returns how many segments a repository lacks since its oldest backup, and since its last.
sub lacks {
    my @at = "--repo=$_[0]";
    my (%arrived, %history, $known);
    # The list comes first: what expires meanwhile is then older than the oldest backup.
    ask('}', sub {
        $arrived{$1}{$2} = $3 if $_[0] =~ m{"([^"/]+)/[0-9A-F]{16}/([0-9A-F]{24})-.*"time":(\d+)};
        $history{$1} = 1 if $_[0] =~ m{"([^"/]+/[0-9A-F]{8}\.history)"};
    }, 'repo-ls', @at, '--recurse', '--output=json', "archive/$stanza");
    ask(undef, sub { ($known) = @{ decode_json($_[0]) } }, 'info', @at, "--stanza=$stanza", '--output=json');
    die "$known->{repo}[0]{status}{message}\n" if ($known->{status}{code} // 0) == 99; # it could not read the repository
    my $archive = $known->{archive}[-1] or return;
    my $segments = $arrived{$archive->{id}} // {};
    my @backups = grep { $_->{database}{id} == $archive->{database}{id} } @{ $known->{backup} };
    my $bits = bits(@backups) or return; # the next backup will tell
    # A backup ends when its last segment is there. Without this, nobody would miss the newest WAL.
    $segments->{$_->{archive}{stop}} //= 0 for grep { $_->{timestamp}{stop} < $began - $patience } @backups;
    return unless %$segments;

    my ($newest) = map { substr $_, 0, 8 } (sort keys %$segments)[-1];
    # Without the history, the newest timeline is all that a restore can follow.
    my $history = "$archive->{id}/$newest.history";
    my %range = timelines($bits, hex $newest, $history{$history} ? ('repo-get', @at, "archive/$stanza/$history") : ());
    # find returns the number of a segment, unless the cluster has left its timeline before.
    my $find = sub {
        my ($name, $shared) = @_;
        my ($first, $next) = @{ $range{hex substr $name, 0, 8} // return };
        my $number = number($bits, substr($name, 8, 8), hex substr $name, 16);
        return $number >= $first && $number < $next + $shared ? $number : ();
    };
    my @starts = map { $find->($_->{archive}{start}, 1) } @backups;
    die "$history is missing, and no backup is as new: run backup.yml\n" if !@starts && hex $newest > 1 && !$history{$history};
    return unless @starts;
    my @there = sort { $a->[0] <=> $b->[0] } map { my $name = $_; map { [$_, $segments->{$name}] } $find->($name, 0) } keys %$segments;
    return (gaps($starts[0], @there), gaps($starts[-1], @there));
}

my (%all, %since);
# A look that never succeeds counts from the first one on.
my %looked = map { $_ => time } values %repositories;
if (open my $in, '<', $file) {
    while (<$in>) { $looked{$1} = $2 if /^pgrun_backup_wal_looked_timestamp_seconds\{.*repository="(.*)"\} (\d+)$/ && $looked{$1} }
}

sub publish {
    open my $out, '>', "$file.new" or die "$file.new: $!\n";
    for (['missing_segments', 'Segments that a repository lacks since its oldest backup.', \%all],
        ['missing_since_last_segments', 'Segments that a repository lacks since its last backup.', \%since],
        ['looked_timestamp_seconds', 'When a look for missing segments last succeeded.', \%looked]) {
        my ($name, $help, $values) = @$_;
        print $out "# HELP pgrun_backup_wal_$name $help\n# TYPE pgrun_backup_wal_$name gauge\n";
        print $out "pgrun_backup_wal_$name\{cluster=\"$stanza\",repository=\"$_\"} $values->{$_}\n" for sort keys %$values;
    }
    close $out or die "$file.new: $!\n";
    chmod 0644, "$file.new";
    rename "$file.new", $file or die "$file: $!\n";
}

publish() unless -e $file; # this look may be ended from outside
my $failed = 0;
for my $number (sort keys %repositories) {
    my $name = $repositories{$number};
    my ($all, $since) = eval { lacks($number) };
    if ($@) {
        $failed = warn "$name: $@";
        next;
    }
    $looked{$name} = time;
    ($all{$name}, $since{$name}) = ($all, $since) if defined $all;
}
publish();
{{- if .Scheduled }}
# If WAL is missing all the time, backups every hour would only slow the archive down.
my $asked = "$folder/pgrun_missing.backup";
if (grep({ $_ } values %since) && time - ((stat $asked)[9] // 0) > 6 * 3600) {
    open my $out, '>', $asked or die "$asked: $!\n";
    system 'systemctl', 'start', '--no-block', '{{ .Incr }}';
}
{{- end }}
exit($failed ? 1 : 0);
