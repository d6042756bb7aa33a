package pgbackrest

import (
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

var dirForm = regexp.MustCompile(`^(/[A-Za-z0-9._-]+)+$`)

// Validate reports problems in the inventory's pgbackrest section.
func (r *Role) Validate(v *runner.View) {
	warnOfGuestPackages(v)
	r.Options.sections().Validate(v) // a clone without backups reads them too
	if !r.Wanted(v) {
		return
	}
	r.validatePasswords(v)
	r.validateRetention(v)
	if r.QueueMaxMB < 0 || r.QueueMaxMB > 0 && r.QueueMaxMB < 64 {
		v.Problem("queue_max_mb", "%d is too small for a few WAL segments; use 64 or more, or 0 for a quarter of the disk",
			r.QueueMaxMB)
	}
	if r.Processes < 0 || r.Processes > 64 {
		v.Problem("processes", "%d is out of range; use 1 to 64, or 0", r.Processes)
	}
	r.validateDirs(v)
	r.S3.validate(v)
	r.validateSameS3(v)
	r.Schedule.validate(v)
	r.validatePlacement(v)
	if v.Host.In("postgres") {
		validateParameters(v)
	}
}

func (r *Role) validatePasswords(v *runner.View) {
	lacksPassword := func(p repository) bool { return !r.choosePassword(p).IsSet() }
	if r.Encrypt && slices.ContainsFunc(r.allRepos(v), lacksPassword) {
		v.Problem("cipher_pass", "is missing: this password encrypts the backups. Generate it with `openssl rand -base64 "+
			"48`, keep a copy outside the cluster, and set `cipher_pass: !file secrets/cipher_pass`")
	}
	if !r.Encrypt && r.S3 != nil && (r.S3.CipherPass.IsSet() || r.S3.PartnerCipherPass.IsSet()) {
		v.Problem("encrypt", "is false for all repositories, so the password in pgbackrest.s3 would not be used: remove "+
			"one of the two settings")
	}
}

func (r *Role) validateRetention(v *runner.View) {
	if r.KeepDays < 1 {
		v.Problem("keep_days", "%d would keep no backup; use 1 or more", r.KeepDays)
	}
	if r.KeepFull < 0 || r.KeepFull > retention.MaxCount {
		v.Problem("keep_full", "%d is not a number of full backups; use 1 or more", r.KeepFull)
	}
}

// validateDirs reports directories that cannot hold a repository.
func (r *Role) validateDirs(v *runner.View) {
	for key, dir := range map[string]string{"folder": r.Folder, "shared_folder": r.SharedFolder} {
		if dir == "" && key == "shared_folder" {
			continue
		}
		if !dirForm.MatchString(dir) || path.Clean(dir) != dir {
			v.Problem(key, "%q must be an absolute path of letters, digits, . _ and -, without . or .. in it", dir)
		} else if why := datadir.SystemFolder(dir); why != "" {
			v.Problem(key, "%s", why)
		}
	}
	if r.SharedFolder != "" && v.Size(group) > 0 {
		v.Problem("shared_folder", "is for clusters without a host in the group backup, but %s is in that group: remove "+
			"either shared_folder or the backup host", v.First(group).Name)
	}
}

// validatePlacement reports backup and database hosts that could not connect to each other, and backups that would be
// on the same host as the data.
func (r *Role) validatePlacement(v *runner.View) {
	certificates := runner.Section[*pki.Role](v)
	switch {
	case v.Size(group) > 0 && !certificates.On():
		v.Problem("", "a backup host and the database hosts connect over TLS with the cluster's certificates: add the pki "+
			"section (`pgrun init --ca` creates a CA)")
	case v.Size(group) > 0 && !certificates.WillBeOwn():
		v.Problem("", "the CA in pki.ca_certificate is an intermediate CA, so anyone with a certificate from its parent "+
			"could impersonate %s, which has superuser access. Give the cluster its own root CA, such as a separate mount in "+
			"Vault; for a running cluster, `pgrun init --next` creates one, and rotate-ca.yml switches to it. Or keep the "+
			"backups in S3 or a shared directory, with no host in the group backup", v.First(group).Name)
	case v.Host.In(group) && v.Host.In("postgres"):
		v.Problem("", "%s is in the groups backup and postgres: losing this host would lose both the data and the backups, "+
			"so use a separate backup host",
			v.Host.Name)
	case v.Host.In(group) && v.Size("postgres") == 0:
		v.Problem("", "the cluster has no host in the group postgres, so there is nothing to back up")
	}
}

// validateSameS3 reports a host whose S3 repository differs from that of the other hosts. Its repository would never be
// created, so WAL would queue up and eventually be dropped.
func (r *Role) validateSameS3(v *runner.View) {
	type bucket string
	others := runner.Unlike(v, bucket(r.S3.String()), func(p runner.Peer) bool {
		return (p.In(group) || p.In("postgres")) && hostInfoOf(p).S3 != r.S3.String()
	})
	if len(others) > 0 {
		v.Problem("s3", "is %q, but on %s it is %q: all hosts of a cluster need the same repositories, so set "+
			"pgbackrest.s3 in the group \"all\"", r.S3, others[0].Name, hostInfoOf(others[0]).S3)
	}
}

// validateParameters reports server settings that would prevent WAL archiving.
func validateParameters(v *runner.View) {
	parameters := runner.Section[*postgres.Role](v).Parameters
	for name := range parameters {
		switch strings.ToLower(name) {
		case "archive_command", "archive_library", "restore_command":
			v.Problem("", "pgBackRest archives the WAL, but postgres.parameters has %s: remove that parameter, or remove the "+
				"repositories", name)
		}
	}
	if set, _ := runner.Section[*postgres.Role](v).Settings(); set["archive_mode"] == "off" || set["wal_level"] == "minimal" {
		v.Problem("", "postgres.parameters turns archiving off (archive_mode): remove that parameter, or remove the "+
			"repositories")
	}
}

// ValidateSecrets reports secrets that a configuration file cannot hold, or that could be
// guessed.
func (r *Role) ValidateSecrets(v *runner.View) {
	if !r.Wanted(v) {
		return
	}
	r.Options.sections().ValidateSecrets(v)
	secrets := map[string]string{"cipher_pass": r.CipherPass.Reveal()}
	if r.S3 != nil {
		secrets["s3.key"], secrets["s3.key_secret"] = r.S3.Key.Reveal(), r.S3.KeySecret.Reveal()
		secrets["s3.cipher_pass"] = r.S3.CipherPass.Reveal()
		secrets["s3.partner_cipher_pass"] = r.S3.PartnerCipherPass.Reveal()
	}
	for key, value := range secrets {
		switch {
		case value == "":
		case !objects.Encodable(value) || strings.TrimSpace(value) != value:
			v.Problem(key, "has characters that are not printable ASCII, or a space at its beginning or end")
		case strings.HasSuffix(key, "cipher_pass") && len(value) < 16:
			v.Problem(key, "has %d characters but needs at least 16 to resist guessing; generate a password with "+
				"`openssl rand -base64 48`", len(value))
		}
	}
}
