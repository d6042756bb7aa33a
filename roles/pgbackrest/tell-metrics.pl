#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# Writes what Prometheus wants to know of the backups, after each backup and each trial.
use strict;
use warnings;
use JSON::PP;

my ($cluster, $report) = ('{{ .Stanza }}', '{{ .Report }}');
my $folder = '{{ .Metrics }}';
exit 0 unless -d $folder; # the host is not monitored
my $what = shift // '';
my $result = $ENV{SERVICE_RESULT} // 'success';
my $file = "$folder/pgrun_backup" . ($what eq 'trial' ? '_trial' : '') . '.prom';
if ($result eq 'exec-condition') { # another host takes the backups now
    unlink $file;
    exit 0;
}

my (@lines, %told);
sub gauge {
    my ($name, $help, $value, %labels) = @_;
    push @lines, "# HELP $name $help\n", "# TYPE $name gauge\n" unless $told{$name}++;
    push @lines, "$name\{" . join(',', "cluster=\"$cluster\"", map { "$_=\"$labels{$_}\"" } sort keys %labels) . '} ' . (0 + $value) . "\n";
}
# former returns the value that the file has for a metric, if any.
sub former {
    my ($name) = @_;
    open my $in, '<', $file or return;
    my ($value) = map { /^$name\{.*\} (\d+)$/ } <$in>;
    return $value;
}

if ($what eq 'trial') {
    gauge('pgrun_backup_verify_failed', 'Whether the last trial of a backup failed.', $result eq 'success' ? 0 : 1);
    # Not as root: that user could make the report a link to any file.
    if (-f $report and open my $in, '-|', 'runuser', '-u', '{{ .User }}', '--', 'head', '-c', 65536, $report) {
        local $/;
        my $last = decode_json(<$in>);
        gauge('pgrun_backup_verified_timestamp_seconds', 'When a backup was last restored and checked.', $last->{ended});
        gauge('pgrun_backup_verified_restore_seconds', 'How long that restore took.', $last->{seconds});
        gauge('pgrun_backup_verified_age_seconds', 'How old the newest data was then that could be restored.', $last->{age}) if defined $last->{age};
    }
} else {
    gauge('pgrun_backup_last_failed', 'Whether the last backup failed.', $result eq 'success' ? 0 : 1);
    open my $from, '-|', 'runuser', '-u', '{{ .User }}', '--', 'pgbackrest', 'info', "--stanza=$cluster", '--output=json', '--io-timeout=3' or die "runuser: $!\n";
    my ($known) = @{ decode_json(do { local $/; <$from> }) };
    my @backups = @{ $known->{backup} };
    if (@backups) {
        my %last = map { $_->{type} => $_->{timestamp}{stop} } @backups;
        $last{any} = $backups[-1]{timestamp}{stop};
        gauge('pgrun_backup_last_success_timestamp_seconds', 'When the newest backup of a kind ended.', $last{$_}, type => $_) for sort keys %last;
        gauge('pgrun_backup_size_bytes', 'Size of the database in the newest backup.', $backups[-1]{info}{size});
        gauge('pgrun_backup_oldest_timestamp_seconds', 'Since when the cluster can be restored.', $backups[0]{timestamp}{stop});
{{- if .Tried }}
        # Backups leave when their time is over, so the age of the oldest does not say for how long none was tried.
        my $first = 'pgrun_backup_first_seen_timestamp_seconds';
        gauge($first, 'When the host first told of a backup.', former($first) // time);
{{- end }}
    }
}

open my $out, '>', "$file.new" or die "$file.new: $!\n";
print $out @lines;
close $out or die "$file.new: $!\n";
chmod 0644, "$file.new";
rename "$file.new", $file or die "$file: $!\n";
