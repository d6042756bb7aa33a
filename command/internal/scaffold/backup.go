package scaffold

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Backup holds the user's choice of a repository.
type Backup struct {
	Target           string // ADDRESS, NAME=ADDRESS, s3://BUCKET[/DIRECTORY] or none; "" keeps the topology's
	Region, Endpoint string // of a bucket
}

const (
	s3Scheme = "s3://"
	// The user writes these files. passwordFile does not match them.
	s3KeyFile, s3SecretFile = "secrets/s3_key", "secrets/s3_secret"

	backupSection = "    pgbackrest:\n" +
		"      # Keep a copy of this file elsewhere: without it nobody can read a backup.\n" +
		"      cipher_pass: !file secrets/backups\n"
)

var (
	pkiLine            = regexp.MustCompile(`(?m)^    pki: .*\n`)
	majorLine          = regexp.MustCompile(`(?m)^      postgres_version: .*\n`)
	exampleBackupLines = regexp.MustCompile(`(?m)^(?:    #.*\n)*    pgbackrest: .*\n`)
	hostName           = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
)

func (b Backup) isS3() bool { return strings.HasPrefix(b.Target, s3Scheme) }

// addTo adds the repository to the text of a new inventory.
func (b Backup) addTo(text string, t *topology, hosts []newHost) (string, error) {
	switch {
	case b.isS3():
		keys, err := b.formatS3()
		if err != nil {
			return "", err
		}
		return insertAfter(exampleBackupLines.ReplaceAllString(text, ""), pkiLine, backupSection+keys), nil
	case b.Region != "" || b.Endpoint != "":
		return "", usagef("--s3-region and --s3-endpoint are for --backup s3://BUCKET only")
	case b.Target != "" && t.hasBackupHost():
		return "", usagef("--backup: the topology %s has its backup host in --hosts: leave the flag out, "+
			"or give s3://BUCKET for a second repository", t.name)
	case isNone(b.Target):
		return insertAfter(text, majorLine, "      require_backups: false        # deleted data is lost for good\n"), nil
	case b.Target == "":
		return text, nil
	}
	h, err := parseBackupHost(b.Target, hosts)
	if err != nil {
		return "", err
	}
	// Each example ends with its groups.
	return fmt.Sprintf("%s    backup:\n      hosts:\n        %s\n",
		insertAfter(text, pkiLine, backupSection), formatHost(h)), nil
}

func parseBackupHost(entry string, others []newHost) (newHost, error) {
	name, text, isNamed := strings.Cut(entry, "=")
	if !isNamed {
		name, text = "backup1", entry
	}
	address, err := netip.ParseAddr(text)
	if err != nil || !hostName.MatchString(name) {
		return newHost{}, usagef("--backup: %q is not a place for backups: give the IP address of a further host, "+
			"s3://BUCKET, or none", entry)
	}
	if i := slices.IndexFunc(others, func(h newHost) bool { return h.name == name || h.address == address }); i >= 0 {
		return newHost{}, usagef("--backup: the cluster already has the host %s (%s): give a further host, "+
			"with its own name and address", others[i].name, others[i].address)
	}
	return newHost{name, address}, nil
}

// formatS3 returns the lines of pgbackrest.s3. The role validates their values.
func (b Backup) formatS3() (string, error) {
	if b.Region == "" {
		return "", usagef("--s3-region is missing: give the bucket's region, such as eu-central-1")
	}
	bucket, dir, _ := strings.Cut(strings.TrimRight(strings.TrimPrefix(b.Target, s3Scheme), "/"), "/")
	// Providers show their endpoints as URLs.
	endpoint := strings.TrimSuffix(strings.TrimPrefix(cmp.Or(b.Endpoint, amazonEndpoint(b.Region)), "https://"), "/")
	lines := []string{
		"      s3:", "bucket: " + formatScalar(bucket), "endpoint: " + formatScalar(endpoint),
		"region: " + formatScalar(b.Region), "key: !file " + s3KeyFile, "key_secret: !file " + s3SecretFile,
	}
	if dir != "" {
		lines = append(lines, "folder: "+formatScalar("/"+dir))
	}
	if !strings.Contains(endpoint, ".amazonaws.com") || strings.Contains(bucket, ".") {
		lines = append(lines, "style: path")
	}
	return strings.Join(lines, "\n        ") + "\n", nil
}

func amazonEndpoint(region string) string { return "s3." + region + ".amazonaws.com" }
