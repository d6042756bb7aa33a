package restore

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// begins returns the backup from which the data is made.
func (t target) begins(has repo.Stanza) (repo.Backup, error) {
	if len(has.Backups) == 0 {
		return repo.Backup{}, runner.Refusing("there is no backup to restore").
			Next("if there should be one, see whether the disk of the repository is mounted")
	}
	if t.at.After(time.Now()) {
		return repo.Backup{}, runner.Refuse("%s is in the future", t.text)
	}
	if t.set != "" {
		return t.named(has)
	}
	for _, b := range slices.Backward(has.Backups) {
		if t.leads(b) && t.follows(b) {
			return b, nil
		}
	}
	return repo.Backup{}, runner.Refusing("the oldest backup ended at %s, and none leads to %s",
		has.Backups[0].End().UTC().Format(time.RFC3339), t.text).Because("no data of that moment is left")
}

// named returns the backup that the operator has chosen.
func (t target) named(has repo.Stanza) (repo.Backup, error) {
	i := slices.IndexFunc(has.Backups, func(b repo.Backup) bool { return b.Label == t.set })
	if i < 0 {
		return repo.Backup{}, runner.Refuse("there is no backup %s: %s", t.set, repo.Lists)
	}
	if t.kind != "immediate" && !t.leads(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the cluster was restored since the backup %s to a moment before it, so "+
			"that it does not lead to %s", t.set, t.text).Next("leave set out, or write it without another target")
	}
	if !t.follows(has.Backups[i]) {
		return repo.Backup{}, runner.Refusing("the backup %s ended after that moment", t.set).
			Next("name an older one, or leave set out")
	}
	return has.Backups[i], nil
}

// follows reports whether the target is after the end of a backup. Nobody knows that of an xid or a
// name before the WAL is replayed, but it was there when the restore began.
func (t target) follows(b repo.Backup) bool {
	switch t.kind {
	case "time":
		return b.End().Before(t.at)
	case "lsn":
		return repo.Position(b.LSN.Stop) <= repo.Position(t.value)
	case "xid", "name":
		return t.began.IsZero() || b.End().Before(t.began)
	}
	return true
}

// options are those of pgBackRest. The action is what the server does at the target.
func (t target) options(from repo.Backup, action string) []string {
	options := []string{"--type=" + t.kind, "--set=" + from.Label, fmt.Sprintf("--repo=%d", from.Database.Repository)}
	if t.value != "" {
		options = append(options, "--target="+t.value)
	}
	if t.timeline != "" && t.kind != "immediate" { // which follows that of the backup
		options = append(options, "--target-timeline="+t.timeline)
	}
	if t.kind != "default" {
		options = append(options, "--target-action="+action)
	}
	return options
}
