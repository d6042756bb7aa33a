#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# Patroni runs this to make a replica's data from the newest backup. It fails where the
# replica could not follow the leader from there, and Patroni then copies the leader: the
# backup is of another cluster, or of a timeline that the leader has left, or has damaged pages.
use strict;
use warnings;
use JSON::PP;

my $stanza = '{{ .Stanza }}';
my ($leader) = map { /^--connstring=(.+)/s ? $1 : () } @ARGV;
die "there is no leader to compare with\n" unless $leader;

sub output {
    open my $from, '-|', @_ or die "$_[0]: $!\n";
    local $/;
    my $text = <$from>;
    close $from or die "$_[0] failed\n";
    return $text;
}

my ($system, $timeline) = split /\|/, output('psql', '-XAtw', '-d', "$leader replication=yes", '-c', 'IDENTIFY_SYSTEM');
my ($known) = @{ decode_json(output('pgbackrest', 'info', "--stanza=$stanza", '--output=json', '--io-timeout=10')) };
my $backup = $known->{backup}[-1] or die "there is no backup yet\n";
my $place = $backup->{database};
my ($of) = grep { $_->{id} == $place->{id} and $_->{'repo-key'} == $place->{'repo-key'} } @{ $known->{db} };
die "the backup has pages with wrong checksums\n" if $backup->{error};
die "the backup is of another cluster\n" unless $of->{'system-id'} eq $system;
die "the backup is of another timeline than the leader's\n" unless hex(substr $backup->{archive}{stop}, 0, 8) == $timeline;

exec 'pgbackrest', 'restore', "--stanza=$stanza", "--repo=$place->{'repo-key'}", "--set=$backup->{label}", '--type=standby', '--delta'{{ if .WAL }},
    '--link-map=pg_wal={{ .WAL }}'{{ end }}
    or die "pgbackrest: $!\n";
