package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

// foresee tells in check mode what would happen.
func (j *job) foresee(ctx context.Context) error {
	host, err := j.host(ctx)
	if err != nil || host != j.Host.Name {
		return err
	}
	if j.plan == nil { // otherwise Prepare knows which backup it goes on with
		j.warnOfDamage()
	}
	whose := j.Cluster
	if j.newcomer {
		whose = "another cluster that had this name"
	}
	j.Plan(0, "the data is brought to %s, from a backup of %s that ended at %s (%s): %s%s", j.target.text, whose, j.from.End().UTC().Format(time.RFC3339), repo.Size(j.from.Info.Size), j.lost(time.Now()), j.doubt())
	j.Plan(time.Minute, "all members of %s stop, the restored data takes the place of %s, and the replicas copy it; the former data stays in %s.before-...", j.Cluster, j.server.Data, j.server.Data)
	return nil
}

// lost says what the restored data lacks. Clients write until the members stop.
func (j *job) lost(now time.Time) string {
	since, most := j.target.surely(j.from), ""
	switch {
	case j.newcomer:
		return "the present data of " + j.Cluster + " is replaced"
	case since.IsZero():
		return "what was not archived is lost"
	case j.target.kind != "immediate" && !since.Equal(j.target.at):
		most = "at most "
	}
	return fmt.Sprintf("the cluster loses everything written after that until the members stop: %sthe last %s so far", most, span(now.Sub(since)))
}

// span writes a duration for people.
func span(d time.Duration) string {
	hours := int(d.Hours())
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case hours == 0:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case hours < 48:
		return fmt.Sprintf("%d h %d min", hours, int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d days %d h", hours/24, hours%24)
}
