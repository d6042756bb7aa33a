#!/usr/bin/perl
# Written by pgrun: a change made here is lost at its next run.
#
# pgrun runs this before it lets applications into a new cluster. It exits with 6 if a repository
# is another cluster's, and otherwise with 1 if one cannot be read.
use strict;
use warnings;
use IO::Socket::IP;
use JSON::PP;

my $stanza = '{{ .Stanza }}';
my %at = ({{ range .Places }}{{ .Number }} => [{{ .At }}], {{ end }}); # by the repository's number; no address: a folder
my %hosted = ({{ range .Places }}{{ if .Hosted }}{{ .Number }} => 1, {{ end }}{{ end }}); # those on backup hosts

sub end { warn "$_[1]\n"; exit $_[0] }

# has returns what a repository has, or nothing if it does not answer. pgBackRest would try for long.
sub has {
    my ($host, $port) = @{$at{$_[0]}};
    return if $host and !IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => 2);
    my $text = `timeout 20 pgbackrest info '--stanza=$stanza' --repo=$_[0] --output=json --io-timeout=3 2>/dev/null`;
    $text =~ tr/ -~/ /c; # a message may show the beginning of an encrypted file
    return eval { decode_json($text)->[0] };
}

open my $control, '<:raw', '{{ .Data }}/global/pg_control' or end(1, "pg_control: $!");
read $control, my $start, 8;
my $system = unpack 'Q', $start;

my @unread;
for my $number (sort keys %at) {
    my $name = 'the repository ' . (@{$at{$number}} ? "at $at{$number}[0]" : 'in the shared folder');
    my $has = has($number) // {};
    my ($state) = map { $_->{status} } grep { $_->{key} == $number } @{$has->{repo} // []};
    if (!$state or $state->{code} == 99) {
        my $said = $state ? $state->{message} : '';
        end(6, "$name serves other database hosts, and may have their backups: run site.yml on the backup host too")
            if $said =~ /\[AccessError\].*access denied/;
        end(6, "$name cannot be read with pgbackrest.cipher_pass: write the password with which it was made")
            if $said =~ /\[(Crypto|Format)Error\].*unable to load info file|found outside of section/ and $said !~ /certificate|TLS/;
        $said = $1 if $said =~ m{<Message>(.*?)</Message>}s; # of S3, below all headers
        push @unread, "$name " . ($said =~ /(.{1,300})/ ? "cannot be read ($1)" : 'cannot be read: see that it runs, and that its firewall lets this host in');
        next;
    }
    # pgrun makes the cluster's folder on a backup host only if that host has never had the repository.
    push @unread, "$name has no folder backup/$stanza: see whether its disk is mounted" if $hosted{$number} and $state->{code} == 1;
    my ($archived) = map { $_->{'system-id'} } reverse @{$has->{db}};
    next if !@{$has->{backup}} or $archived eq $system;
    end(6, "$name has backups of another cluster under the name $stanza (its data is $archived, and this cluster's is $system). "
        . 'If this cluster is to have the data of those backups, run `pgrun restore.yml -e latest=true`; '
        . "if nobody needs them, move the folders archive/$stanza and backup/$stanza of the repository away");
}
end(1, join('; ', @unread)) if @unread;
