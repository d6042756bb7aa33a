package pgbackrest

import (
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

var (
	folderForm = regexp.MustCompile(`^(/[A-Za-z0-9._-]+)+$`)
	// calendarForm has the characters of systemd's calendar events. systemd reads the rest.
	calendarForm = regexp.MustCompile(`^[A-Za-z0-9 .,:*/~_+-]*$`)
)

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	if !r.Wanted(v) {
		return
	}
	if r.Encrypt && !r.CipherPass.IsSet() {
		v.Problem("cipher_pass", "is missing: backups are encrypted by it; make one with `openssl rand -base64 48`, keep a copy outside the cluster, and say where it is: cipher_pass: !file secrets/cipher_pass")
	}
	if r.KeepDays < 1 {
		v.Problem("keep_days", "%d would keep no backup; write 1 or more", r.KeepDays)
	}
	if r.QueueMaxMB < 0 || r.QueueMaxMB > 0 && r.QueueMaxMB < 64 {
		v.Problem("queue_max_mb", "%d is too little for a few segments of WAL; write 64 or more, or 0 for a quarter of the disk", r.QueueMaxMB)
	}
	if r.Processes < 0 || r.Processes > 64 {
		v.Problem("processes", "%d is out of range; write 1 to 64, or 0", r.Processes)
	}
	r.validateFolders(v)
	r.S3.validate(v)
	r.validateAlike(v)
	r.Schedule.validate(v)
	r.validatePlace(v)
	if v.Host.In("postgres") {
		validateParameters(v)
	}
}

// validateFolders reports folders that a repository cannot have.
func (r *Role) validateFolders(v *runner.View) {
	for key, folder := range map[string]string{"folder": r.Folder, "shared_folder": r.SharedFolder} {
		if folder == "" && key == "shared_folder" {
			continue
		}
		if !folderForm.MatchString(folder) || path.Clean(folder) != folder {
			v.Problem(key, "%q must be an absolute folder of letters, digits, . _ and -, without . or .. in it", folder)
		} else if why := modules.SystemFolder(folder); why != "" {
			v.Problem(key, "%s", why)
		}
	}
	if r.SharedFolder != "" && v.Size(group) > 0 {
		v.Problem("shared_folder", "is for clusters without a host in the group backup, and %s is there: "+
			"leave one of them out", v.First(group).Name)
	}
}

// validatePlace reports hosts that could not reach each other, or would be lost together.
func (r *Role) validatePlace(v *runner.View) {
	certificates := runner.Section[*pki.Role](v)
	switch {
	case v.Size(group) > 0 && !certificates.On():
		v.Problem("", "a backup host and the database hosts speak TLS with certificates of the cluster: write the section pki (`pgrun init` makes an authority)")
	case v.Size(group) > 0 && !certificates.WillBeOwn():
		v.Problem("", "the authority in pki.ca_certificate is below another one, and whoever has a certificate from there could pass for %s, which is the superuser's peer. "+
			"Give the cluster an authority that is a root itself, such as a mount of its own in Vault; in a running cluster, `pgrun init --next` makes one, and rotate-ca.yml changes over to it. "+
			"Or keep the backups in S3 or a shared folder, and no host in the group backup", v.First(group).Name)
	case v.Host.In(group) && v.Host.In("postgres"):
		v.Problem("", "%s is in the groups backup and postgres: its backups would be lost with its data, so take another host", v.Host.Name)
	case v.Host.In(group) && v.Size("postgres") == 0:
		v.Problem("", "the cluster has no host in the group postgres, and so nothing to back up")
	}
}

// validateAlike reports a host without the repository in S3 that others have: nobody would make
// that one, and the WAL would wait for it until it is dropped.
func (r *Role) validateAlike(v *runner.View) {
	type bucket string
	others := runner.Unlike(v, bucket(r.S3.String()), func(p runner.Peer) bool {
		return (p.In(group) || p.In("postgres")) && told(p).S3 != r.S3.String()
	})
	if len(others) > 0 {
		v.Problem("s3", "is %q, and on %s it is %q: all hosts of a cluster have the same repositories, "+
			"so write it below all", r.S3, others[0].Name, told(others[0]).S3)
	}
}

// validateParameters reports settings of the server that would keep WAL from its archive.
func validateParameters(v *runner.View) {
	parameters := runner.Section[*postgres.Role](v).Parameters
	for name := range parameters {
		switch strings.ToLower(name) {
		case "archive_command", "archive_library", "restore_command":
			v.Problem("", "pgBackRest archives the WAL, and postgres.parameters has %s: take it out there, or take the repositories out", name)
		}
	}
	if set, _ := runner.Section[*postgres.Role](v).Settings(); set["archive_mode"] == "off" || set["wal_level"] == "minimal" {
		v.Problem("", "postgres.parameters turns the archive off (archive_mode): take that out there, or take the repositories out")
	}
}

func (s Schedule) validate(v *runner.View) {
	for key, time := range map[string]string{"full": s.Full, "diff": s.Diff, "incr": s.Incr, "trial": s.Trial} {
		if !calendarForm.MatchString(time) {
			v.Problem("schedule."+key, "%q is not a time for a timer of systemd: write one such as \"Sun 01:00\" or \"*-*-* 02:30\"", time)
		}
	}
	if s.Full == "" {
		v.Warning("schedule.full", "no full backup is ever taken after the first one: others depend on it, and restores take longer and longer")
	}
}

// ValidateSecrets reports secrets that a configuration file cannot hold, or that could be
// guessed.
func (r *Role) ValidateSecrets(v *runner.View) {
	if !r.Wanted(v) {
		return
	}
	secrets := map[string]string{"cipher_pass": r.CipherPass.Reveal()}
	if r.S3 != nil {
		secrets["s3.key"], secrets["s3.key_secret"] = r.S3.Key.Reveal(), r.S3.KeySecret.Reveal()
	}
	for key, value := range secrets {
		switch {
		case value == "":
		case !postgres.Encodable(value) || strings.TrimSpace(value) != value:
			v.Problem(key, "has characters that are not printable ASCII, or a space at its beginning or end")
		case key == "cipher_pass" && len(value) < 16:
			v.Problem(key, "has %d characters and needs at least 16: it can be guessed; make one with `openssl rand -base64 48`", len(value))
		}
	}
}
