package collation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// readRecord returns the zero value if the primary's watch has published nothing. prefix is the cluster's in etcd.
func readRecord(ctx context.Context, r modules.Reader, v *runner.View, prefix string,
) (record failover.CollationRecord, _ error) {
	kv, exists, err := api.Of(v, r.Get).Glance(ctx, []byte(prefix+failover.CollationKey))
	if !exists {
		return record, err
	}
	return record, json.Unmarshal(kv.Value, &record)
}

// UntilRebuilt waits until the member that has taken over from former lets clients into all databases.
//
// Gauge: the indexes.
func UntilRebuilt(v *runner.View, prefix, former string) modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		record, err := readRecord(ctx, r, v, prefix)
		switch progress := record.Rebuild; {
		case err != nil:
			return "", err
		case record.Primary == former || record.Primary == "":
			return "the watch of the new leader has not begun", nil
		case progress == nil || len(progress.Blocked) == 0:
			return "", nil
		case progress.Error != "":
			return "", modules.Hopeless(modules.Hint(errors.New(quote.Printable(progress.Error)),
				"%s is the leader, but that database stays blocked: see `pgrun status`", record.Primary))
		default:
			gauge.Report(ctx, readGauge(record))
			return "clients of " + strings.Join(progress.Blocked, ", ") + " wait", nil
		}
	}
	return modules.Until{
		Name: "the indexes on text are rebuilt", Met: met, Every: 50 * time.Millisecond, Deadline: gauge.Standstill,
	}
}

func readGauge(record failover.CollationRecord) gauge.Reading {
	r := record.Rebuild
	return gauge.Reading{
		What: "REINDEX on " + record.Primary, Unit: "indexes", Done: r.Done, Total: r.Total, Pulse: r.Pulse,
	}
}

// readRunning returns the libraries of the server that runs on a data directory, as the watch determines them.
func readRunning(ctx context.Context, r modules.Reader, data string) (own pgcollation.Libraries) {
	own.Glibc, _ = ReadGlibc(ctx, r) // then it is unknown
	file, _ := postmaster.Read(ctx, r, data)
	maps, _ := modules.ReadText(ctx, r, fmt.Sprintf("/proc/%d/maps", file.PID))
	own.ICU = pgcollation.ParseICU(maps)
	return own
}

// Member is a running member, for its status.
type Member struct {
	Node         rest.Node
	Data, Prefix string
	// IsExpected is set in a standby cluster whose switchover is to rebuild the indexes.
	IsExpected bool
}

// ReadStatus returns a member's libraries, and the faults of its collations.
func (m Member) ReadStatus(ctx context.Context, o *runner.Observer) (status runner.Status) {
	own, differing := readRunning(ctx, o, m.Data), rest.Differing(m.Node.Tags)
	status.Add(details.FactGlibc, own.Glibc)
	status.Add(details.FactICU, own.ICU)
	if !m.Node.TakesWrites() && (!differing.Any() || m.IsExpected) {
		return status
	}
	record, _ := readRecord(ctx, o, o.View, m.Prefix) // the hosts of etcd report its faults
	f := runner.Finding{Code: fault.CollationMismatch, Object: o.Host.Name}
	changes := own.Compare(record.Libraries)
	switch {
	case !m.Node.TakesWrites() && record.Primary != "" && record.Rebuild == nil && len(changes) == 0:
		// It has the primary's libraries, and loses its tags once it has replayed the rebuild.
	case !m.Node.TakesWrites():
		status.AddFindings(describeReplica(f, o.Host.Name, differing, changes))
	case record.Primary != o.Host.Name: // a promotion blocks the databases before the watch publishes its work
		if rules, _ := modules.ReadText(ctx, o, m.Data+"/pg_hba.conf"); pgcollation.IsMarked(rules) {
			status.AddFindings(describeBlock(o.Host, "some databases", advice.Say("wait for the rebuild")).
				Explain("Its watch has not begun the rebuild yet."))
		}
	case record.Rebuild != nil:
		status.AddFindings(describeRebuild(o.Host, record)...)
	case len(changes) > 0:
		status.AddFindings(f.Cure("the leader "+o.Host.Name+" now has "+strings.Join(changes, " and "),
			advice.Run("switchover.yml").Say(" to a member that has the former release; or, to rebuild the indexes, ").
				Run("restart.yml", "-e", "force=true")).Explain("The %s.", Harm))
	case record.Stale != nil:
		status.AddFindings(describeStale(o.Host, *record.Stale))
	}
	return status
}

func describeReplica(f runner.Finding, name string, differing pgcollation.Providers, changes []string) runner.Finding {
	what := name + " has another release of " + differing.String() + " than the indexes were built with"
	if len(changes) > 0 {
		what = name + " sorts text differently from the indexes: it has " + strings.Join(changes, " and ")
	}
	return f.Cure(what, advice.Format("give all members the same release of the system, as docs/system-upgrade.md "+
		"describes")).Explain("The balancers send it no readers, and its queries use no index. It is the last choice in a " +
		"failover, after which it would rebuild the indexes on text while their clients wait.")
}

func describeRebuild(host runner.Peer, record failover.CollationRecord) []runner.Finding {
	r := record.Rebuild
	if len(r.Blocked) == 0 {
		return nil
	}
	blocked := quote.Printable(strings.Join(r.Blocked, ", "))
	if r.Error == "" {
		return []runner.Finding{describeBlock(host, blocked, advice.Say("wait for the rebuild")).
			Explain("It has done %s.", readGauge(record).Amount())}
	}
	cure := advice.Say("repair the rows or drop the index; the rebuild then continues by itself. To enter the database, ").
		RunOn(host.Name, "sudo -u postgres psql")
	return []runner.Finding{describeBlock(host, blocked, cure).Explain("REINDEX fails in %s", quote.Printable(r.Error))}
}

func describeBlock(host runner.Peer, databases string, cure advice.Text) runner.Finding {
	return runner.Finding{
		Code: fault.CollationRebuild, Layer: runner.LayerClients, Kind: runner.FaultCause, Broken: true,
		Hinders: runner.Writes | runner.Reads, Harm: "clients of " + databases + " are rejected",
	}.Cure(host.Name+" blocks "+databases+" until the indexes on text are rebuilt", cure)
}

func describeStale(host runner.Peer, s pgcollation.Survey) runner.Finding {
	name := quote.Identifier(s.Database)
	cure := advice.Say("once its tables may be locked, ").Add(psql.RunIn(host, s.Database, "REINDEX DATABASE "+name)).
		Say("; if that succeeds, run ALTER COLLATION with REFRESH VERSION for each of these collations. For the " +
			"default one, ").Add(psql.RunIn(host, s.Database, "ALTER DATABASE "+name+" REFRESH COLLATION VERSION"))
	return runner.Finding{Code: fault.CollationMismatch, Object: s.Database}.
		Cure(quote.Printable("the database "+s.Database+" was indexed with another release of "+s.Providers.String()), cure).
		Explain("The %s. The collations are %s.", Harm, quote.Printable(strings.Join(s.Stale, ", ")))
}
