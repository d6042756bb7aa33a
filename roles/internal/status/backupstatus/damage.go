package backupstatus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// damagedPage matches pgBackRest's warning. A file of another host is preceded by that host's address.
var damagedPage = regexp.MustCompile(
	`(?:invalid page checksums? found|page misalignment) in file (?:(\S+):)?(/[^\s:]+)`)

// maxNamedFiles is how many damaged files a message names.
const maxNamedFiles = 3

// Damage describes the pages with wrong checksums in a backup.
type Damage struct {
	Where  string // " in FILES on HOST", as far as that is known
	Repair advice.Text
}

// DescribeDamage says on which server a backup has found pages with wrong checksums, and how to repair that.
func DescribeDamage(ctx context.Context, o *runner.Observer, info repo.Stanza, b repo.Backup) Damage {
	// Only a full backup forgets the damage: any other refers to the old copy of a file that has not changed.
	backup := advice.Run("backup.yml", "-e", "type=full")
	host, files := findDamage(ctx, o, info, b)
	if host == "" {
		files, _ = repo.DamagedFiles(ctx, o, repo.Of(o.View), b) // the damage is reported without them
	}
	var where string
	if len(files) > maxNamedFiles {
		files = append(files[:maxNamedFiles], fmt.Sprintf("%d more", len(files)-maxNamedFiles))
	}
	if len(files) > 0 {
		where = " in " + journald.Clean(strings.Join(files, ", "))
	}
	if host == "" {
		return Damage{where, advice.Say("to find the server with the damage, ").Add(backup)}
	}
	where += " on " + host
	repair := advice.Run("reinit.yml", "-e", "host="+host).Say("; then ").Add(backup)
	switch leader, _ := Leader(Members(ctx, o, o.View)); {
	case o.Size("postgres") == 1:
		repair = advice.Say("use restore.yml with an older backup (-e set=LABEL), since no other member has a copy; then ").
			Add(backup)
	case leader == host:
		repair = advice.Run("switchover.yml").Say("; then ").Add(repair)
	}
	return Damage{where, repair}
}

// findDamage returns the server and the files of the last damage that the backups of this host have logged since b's
// full backup began. The repository does not record the server.
func findDamage(
	ctx context.Context, o *runner.Observer, info repo.Stanza, b repo.Backup,
) (host string, files []string) {
	began := b.Timestamp.Start
	for _, prior := range info.Backups {
		if slices.Contains(b.Reference, prior.Label) {
			began = min(began, prior.Timestamp.Start)
		}
	}
	for _, line := range slices.Backward(journald.Read(ctx, o, backupUnits(o.View), time.Unix(began, 0))) {
		found := damagedPage.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		if on := memberAt(o.View, found[1]); on != "" && (host == "" || host == on) && !slices.Contains(files, found[2]) {
			host, files = on, append(files, found[2])
		}
	}
	return host, files
}

// memberAt returns the name of the database host with an address, or "". The empty address is this host's.
func memberAt(v *runner.View, address string) string {
	for _, p := range v.Group("postgres") {
		if p.Address.String() == address || address == "" && p.Name == v.Host.Name {
			return p.Name
		}
	}
	return ""
}

// backupUnits returns the pattern that matches the units of all backup types.
func backupUnits(v *runner.View) string { return "pgrun-backup" + v.Suffix() + "@*" }
