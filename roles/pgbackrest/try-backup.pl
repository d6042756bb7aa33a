#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# Restores the newest backup to a folder of its own, lets PostgreSQL replay all WAL that the
# repository has, and checks tables, B-tree indexes and pages. It counts the rows, and compares them
# with those of the trial before. The folder is removed afterwards. If the newest backup has page
# checksum errors, it tries the newest without any, as a restore would, and fails even if that is good.
#
# `try-backup FOLDER OPTION...` makes a copy for people instead: it restores to where pgBackRest's
# options say, and leaves the server running.
use strict;
use warnings;
use JSON::PP;
use List::Util 'sum0';

my ($stanza, $bin, $report) = ('{{ .Stanza }}', '{{ .Bin }}', '{{ .Report }}');
my ($folder, @target) = @ARGV ? @ARGV : '{{ .Folder }}';
my $data = "$folder/data";
my $began = time;

sub run {
    print "+ $_[0] ", ($_[1] // ''), "\n";
    system(@_) == 0 or die "$_[0] failed (" . ($? >> 8) . ")\n";
}
sub output {
    open my $from, '-|', @_ or die "$_[0]: $!\n";
    my $text = do { local $/; <$from> } // '';
    close $from or die "$_[0] failed\n";
    return $text;
}
sub ask {
    my ($database, $question, $option) = @_;
    $database =~ s/([\\'])/\\$1/g;
    chomp(my $answer = output('psql', '-XAtw', '-v', 'ON_ERROR_STOP=1', '-h', $folder, '-d', "dbname='$database'", $option // '-c', $question));
    return $answer;
}
sub save {
    my ($path, $value) = @_;
    open my $out, '>', "$path.new" or die "$path.new: $!\n";
    print $out ref $value ? encode_json($value) : $value;
    close $out or die "$path.new: $!\n";
    rename "$path.new", $path or die "$path: $!\n";
}

# count returns the tables of a database, each with its rows. It copies one column of a built-in type.
# For count(*), the planner would run functions of the table's owner as the superuser, and would need
# the libraries of extensions, which are not installed here.
sub count {
    save("$folder/count.sql", <<'SQL');
SELECT DISTINCT ON (c.oid) format('SELECT %L', translate(current_database() || '.' || c.oid::regclass, E'\n', ' ')),
    format('COPY %s (%I) TO %L', c.oid::regclass, attname, '/dev/null')
FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE c.oid >= 16384 AND relkind = 'r' AND relpersistence = 'p' AND relam < 16384
    AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND atttypid < 16384
ORDER BY c.oid, attlen < 0, attnum \gexec
SQL
    utf8::decode(my $answer = ask($_[0], "$folder/count.sql", '-f'));
    return $answer =~ /^(.+)\nCOPY (\d+)$/mg;
}

# compare returns what the report says of the rows. A sound backup does not help if its data was deleted
# before, and nobody notices that until the older backups have expired.
sub compare {
    my %rows = @_;
    my @sums = (tables => scalar keys %rows, rows => 0 + sum0 values %rows);
    my $before = -e "$report.rows" && eval { decode_json(output('cat', "$report.rows")) } or return @sums;
    my @shrunk = sort { $before->{$b} <=> $before->{$a} || $a cmp $b } grep { ($rows{$_} // 0) < $before->{$_} / 2 } keys %$before;
    @shrunk = map { "$_ ($before->{$_} to " . ($rows{$_} // 'no table') . ')' } @shrunk;
    print "Fewer than half of the rows are left: $_\n" for @shrunk;
    splice @shrunk, 5, @shrunk, 'and ' . (@shrunk - 5) . ' more' if @shrunk > 5;
    return @sums, before => 0 + sum0(values %$before), shrunk => \@shrunk;
}

$| = 1;
open my $turn, '>>', "$report.lock" or die "$report.lock: $!; see whether the disk of the repository is mounted\n";
flock $turn, @ARGV ? 6 : 2 # one after the other: each takes most of the room. People do not wait
    or die "a backup is being tried out: wait for its end, or run `systemctl stop {{ .Trial }}` here\n";
$ENV{PGUSER} = 'postgres';
# The owner of a database may have given it other settings. Event triggers, such as pgaudit's, need libraries that are not here.
$ENV{PGOPTIONS} = join ' ', map { "-c $_" } qw(
    search_path=pg_catalog default_transaction_read_only=off role=none standard_conforming_strings=on
    local_preload_libraries= session_preload_libraries= session_replication_role=replica statement_timeout=0 lock_timeout=0
    idle_session_timeout=0 idle_in_transaction_session_timeout=0{{ if ge .Major 17 }} transaction_timeout=0{{ end }}
);
# Names go to psql and back. Converted to another encoding, a character may come back as a backslash.
$ENV{PGCLIENTENCODING} = 'SQL_ASCII';
# The leader ends its segment of WAL. If some was dropped before, only a later one shows that it is missing.
my $current = @ARGV || system('pgbackrest', 'check', "--stanza=$stanza") == 0;
warn "The WAL of the last moments is not archived: the trial is of what was there before.\n" unless $current;
$began = time;
my ($known) = @{ decode_json(output('pgbackrest', 'info', "--stanza=$stanza", '--output=json')) };
my ($named) = map { /^--set=(.+)/ } @target;
my ($backup) = grep { !$named || $_->{label} eq $named } reverse @{ $known->{backup} } or die "there is no backup yet\n";
my %system = map { ("$_->{'repo-key'} $_->{id}" => $_->{'system-id'}) } @{ $known->{db} };
sub cluster { $system{"$_[0]{database}{'repo-key'} $_[0]{database}{id}"} }
my $damaged = $backup->{error} && "the backup $backup->{label} has page checksum errors";
my ($sound) = grep { !$_->{error} && cluster($_) eq cluster($backup) } $damaged && !$named ? reverse @{ $known->{backup} } : ();
$backup = $sound // $backup;
warn ucfirst($damaged), $sound ? ": the trial is of $sound->{label}" : '', ".\n" if $damaged;
# From 2.60 on, pgBackRest stops a restore at a file with such errors. Earlier versions refuse the option.
my @despite;
if ($backup->{error}) {
    my ($major, $minor) = output('pgbackrest', 'version') =~ /(\d+)\.(\d+)/ or die "pgbackrest names no version\n";
    @despite = '--no-checksum-page-error' if ($major <=> 2 || $minor <=> 60) >= 0;
}
my $place = $backup->{database};
my ($of) = grep { $_->{id} == $place->{id} and $_->{'repo-key'} == $place->{'repo-key'} } @{ $known->{db} };
my $archives = join ',', map { $_->{'repo-key'} } grep { $_->{'system-id'} eq $of->{'system-id'} } @{ $known->{db} };
my ($archived) = map { $_->{max} } grep { $_->{database}{id} == $place->{id} and $_->{database}{'repo-key'} == $place->{'repo-key'} } @{ $known->{archive} };
run('rm', '-rf', $folder); # of one that was cut short
run('mkdir', '-m', '0700', $folder);

my (undef, $free) = split /\n/, output('df', '--block-size=1', '--output=avail', $folder);
# Meanwhile, the repository needs room for the next backup.
my $need = $backup->{info}{size} * 1.1 + ($backup->{info}{repository}{size} // 0) + 1e9;
die sprintf("the restored data and the next backup need %.1f GB, and %.1f GB are free in %s\n", $need / 1e9, $free / 1e9, $folder) if $free < $need;

# The data has the configuration of the server that it is from. What depends on that host is
# replaced: its memory, addresses, files, and libraries that are not installed here. Subscriptions
# do not run: they would take the changes that the cluster waits for.
my %settings = (
    listen_addresses => '', unix_socket_directories => $folder, port => 5432, ssl => 'off', hot_standby => 'off',
    hba_file => "$folder/pg_hba.conf", ident_file => "$folder/pg_ident.conf", archive_mode => 'off', logging_collector => 'off',
    shared_buffers => '256MB', huge_pages => 'off', shared_preload_libraries => '', primary_conninfo => '', max_connections => 20,
    synchronous_standby_names => '', log_destination => 'stderr', max_logical_replication_workers => 0,
    session_preload_libraries => '', local_preload_libraries => '',
    recovery_end_command => '', archive_cleanup_command => '', log_connections => 'off', log_disconnections => 'off',
);
$settings{max_locks_per_transaction} = 1024 if @ARGV; # a dump locks all tables at once
# Only this user reaches the socket. People look at a copy as the owner of a database, whose functions
# run then.
save("$folder/pg_hba.conf", "local all all trust\n");
save("$folder/pg_ident.conf", '');

my $ok = eval {
    run('mkdir', '-m', '0700', "$folder/tablespaces");
    @target = ("--repo=$place->{'repo-key'}", "--set=$backup->{label}") unless @target;
    run('pgbackrest', 'restore', "--config={{ .Config }}", "--stanza=$stanza", '--archive-mode=off',
        "--pg1-path=$data", @target, @despite, "--tablespace-map-all=$folder/tablespaces",
        "--recovery-option=restore_command=PGBACKREST_CONFIG={{ .Config }} {{ .Get }} $stanza $archives %f \"%p\"");
    run("$bin/pg_ctl", 'start', '--silent', '--wait', '--timeout=86400', "--pgdata=$data", "--log=$folder/log",
        '--options=' . join(' ', map { "-c $_='$settings{$_}'" } sort keys %settings));
    # pg_ctl does not wait for the end of the recovery.
    until ((`psql -XAtw -h '$folder' -d postgres -c 'SELECT pg_catalog.pg_is_in_recovery()' 2>/dev/null` // '') eq "f\n") {
        my $state = `$bin/pg_ctl status --pgdata='$data'`;
        die "PostgreSQL ended in its recovery\n" if $?;
        sleep 1;
    }
    exit 0 if @ARGV; # the server stays
    my $seconds = time - $began;
    my $newest = ask('postgres', 'SELECT coalesce(extract(epoch FROM pg_last_xact_replay_timestamp())::int8, 0)');
    my $age = time - ($newest || $backup->{timestamp}{stop});
    # PostgreSQL takes a missing segment for the end of the archive.
    my $end = substr ask('postgres', 'SELECT pg_walfile_name(pg_last_wal_replay_lsn())'), 8;
    my $until = $newest ? gmtime($newest) . ' UTC' : "the end of the backup $backup->{label}";
    die "WAL is missing in the archive, before $archived: the cluster cannot be restored past $until, until there is a new backup\n"
        if $end lt substr $archived, 8;
    # A limit of -2 marks a database whose DROP was interrupted. A name may have several lines.
    my @databases = split /\0/, ask('postgres', 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1', '-0c');
    my %rows = map { count($_) } @databases;
    # pg_amcheck reinstalls amcheck in pg_catalog. In another schema, a user could add a function
    # that pg_amcheck would call as the superuser.
    ask($_, 'SET client_min_messages = error; DROP EXTENSION IF EXISTS amcheck CASCADE') for @databases;
    run("$bin/pg_amcheck", '--all', '--install-missing', '--host', $folder, '--no-password');
    run("$bin/pg_ctl", 'stop', '--silent', '--mode=fast', "--pgdata=$data", '--timeout=600');
    my $summed = output("$bin/pg_controldata", $data) =~ /^Data page checksum version: +[1-9]/m;
    run("$bin/pg_checksums", '--check', "--pgdata=$data") if $summed;
    save($report, { label => $backup->{label}, ended => time, seconds => $seconds, newest => $newest + 0, age => $age, behind => $current ? 0 : 1, compare(%rows) });
    save("$report.rows", \%rows);
    1;
};
my $why = $@;
system('tail', '-n', '20', "$folder/log") if $why =~ /pg_ctl|PostgreSQL/ && -e "$folder/log";
system("$bin/pg_ctl", 'stop', '--silent', '--mode=immediate', "--pgdata=$data") if -e "$data/postmaster.pid";
system('rm', '-rf', $folder);
die $why unless $ok;
# The server may still have these pages, and no other alert knows of them until a query reads one.
die "$backup->{label} can be restored, but $damaged: check the server's data with pg_amcheck, repair it, and take a full backup\n" if $sound;
print "The backup $backup->{label} is good.\n";
