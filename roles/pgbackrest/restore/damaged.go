package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// best returns the backup from which the data is made. It passes over one with page checksum errors if an older
// one has none, and leads to the same data.
func (t target) best(ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza) (repo.Backup, error) {
	newest, err := t.begins(has)
	if err != nil {
		return newest, err
	}
	// A name may have been used before, and PostgreSQL stops at the first restore point that has it.
	if !newest.Error || t.set != "" || t.kind == "name" {
		return newest, nil
	}
	for _, b := range slices.Backward(has.Backups) {
		if !t.replaces(has, b, newest) {
			continue
		}
		timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
		joins, err := has.Joins(ctx, r, c, b, newest, timeline)
		if runner.IsRefused(err) { // one of them is not on the way to the target
			continue
		}
		if err != nil {
			return newest, err
		}
		if joins {
			return b, nil
		}
		break // older ones need the same WAL
	}
	return newest, nil
}

// replaces reports whether a backup could take the place of a damaged one, if no WAL is missing.
func (t target) replaces(has repo.Stanza, b, damaged repo.Backup) bool {
	return !b.Error && t.leads(b) && t.follows(b) && has.SameCluster(b, damaged)
}

// damage says what page checksum errors mean for a restore from this backup, "" if nothing.
func (t target) damage(has repo.Stanza, from repo.Backup) string {
	if from.Error {
		return fmt.Sprintf("the backup %[1]s has page checksum errors, so the restored data may have damaged pages: "+
			"check it with pg_amcheck. `sudo -u postgres pgbackrest info --stanza=%[2]s --set=%[1]s` on a database "+
			"host names the files. To begin with another backup, write -e set=LABEL", from.Label, has.Name)
	}
	newest, err := t.begins(has)
	if err != nil {
		return ""
	}
	if !newest.Error {
		return ""
	}
	return fmt.Sprintf("the backup %s has page checksum errors: the restore begins with %s, which has none, "+
		"and replays more WAL", newest.Label, from.Label)
}

func (j *job) warnOfDamage() {
	if damage := j.target.damage(j.has, j.from); damage != "" {
		j.Warn("%s", damage)
	}
}

// despiteDamage returns the options with which pgBackRest restores a backup that has page checksum errors. From 2.60
// on it stops at such a file; earlier versions refuse the option.
func despiteDamage(ctx context.Context, r modules.Reader, from repo.Backup) ([]string, error) {
	if !from.Error {
		return nil, nil
	}
	version, err := apt.InstalledVersion(ctx, r, "pgbackrest")
	if err != nil {
		return nil, err
	}
	if apt.Older(version, "2.60") {
		return nil, nil
	}
	return []string{"--no-checksum-page-error"}, nil
}
