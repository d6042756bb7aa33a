package standbykit

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// maxLag is the lag, in bytes, up to which a standby cluster counts as up to date.
const maxLag = 64 << 20

// Replay is this server's progress in the WAL of its source.
type Replay struct {
	Streams bool `json:"streams"`
	// Heard is true if a message arrived in the last few seconds. Streams alone stays true for a minute after the link
	// fails.
	Heard    bool    `json:"heard"`
	Received int64   `json:"received"`
	Replayed int64   `json:"replayed"`
	Known    int64   `json:"known"`  // the end of the source's WAL, as last reported to this server
	Commit   float64 `json:"commit"` // time of the last replayed commit; 0 if none since the server started
}

// ReadReplay queries this host's server for its progress.
func ReadReplay(ctx context.Context, r modules.Reader, v *runner.View) (replay Replay, err error) {
	const read = `SELECT pg_catalog.json_build_object('streams', w.status OPERATOR(pg_catalog.=) 'streaming',
  'heard', pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) w.last_msg_receipt_time OPERATOR(pg_catalog.<) '3 s',
  'received', pg_catalog.pg_wal_lsn_diff(GREATEST(pg_catalog.pg_last_wal_receive_lsn(),
    pg_catalog.pg_last_wal_replay_lsn()), '0/0')::pg_catalog.int8,
  'replayed', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_last_wal_replay_lsn(), '0/0')::pg_catalog.int8,
  'known', pg_catalog.pg_wal_lsn_diff(w.latest_end_lsn, '0/0')::pg_catalog.int8,
  'commit', extract(epoch FROM pg_catalog.pg_last_xact_replay_timestamp()))
FROM (SELECT) one LEFT JOIN pg_catalog.pg_stat_wal_receiver w ON true;
`
	return replay, member.Server(v).Query(ctx, r, "postgres", read, nil, &replay)
}

// lagBytes returns the replay lag. It uses the source's own position if the source responds.
func (s Replay) lagBytes(source rest.Answers) int64 {
	writer, _ := source.Writer()
	return max(writer.Node.WAL.Location, s.Known, s.Received) - s.Replayed
}

// LastCommit returns the time of the last replayed commit.
func (s Replay) LastCommit() time.Time { return time.UnixMicro(int64(s.Commit * 1e6)).UTC() }

// RefuseUnlessStreaming refuses a standby leader that receives no WAL.
func (s Replay) RefuseUnlessStreaming(v *runner.View) error {
	if s.Streams {
		return nil
	}
	refusal := runner.Refusing("%s is not streaming from %s", v.Cluster, PartnerName(v)).
		Next("if the source is lost, see region-failover.yml")
	if _, is := Foreign(v); is {
		return refusal
	}
	return refusal.Next("if the source no longer has the WAL, the standby must be reinitialized, so run "+
		"`pgrun region-rejoin.yml -e consent=%s`", v.Cluster)
}

// measureLag returns how fast this standby leader replays, and how fast its source writes.
func measureLag(ctx context.Context, o *runner.Observer) (gauge.Progress, error) {
	return gauge.Sample(ctx, 2*time.Second, func(ctx context.Context) (gauge.Reading, error) {
		rounds.End(ctx)
		source := rest.OtherSide(ctx, o, o.View)
		replay, err := ReadReplay(ctx, o, o.View)
		return gauge.Reading{What: "WAL to replay on " + o.Cluster, Unit: gauge.Bytes, IsBacklog: true,
			Done: replay.Replayed, Total: replay.Replayed + replay.lagBytes(source)}, err
	})
}

// addLag reports a standby leader that is behind or does not stream. It streams only after it has replayed the WAL that
// it has, which takes long after a copy.
func (s Replay) addLag(ctx context.Context, o *runner.Observer, source rest.Answers, status *runner.Status) {
	var progress gauge.Progress
	if s.lagBytes(source) > maxLag {
		progress, _ = measureLag(ctx, o) // without rates, it does not count as catching up
	} else if s.Streams {
		return
	}
	f := runner.Finding{Code: fault.StandbyLag, Layer: runner.LayerReplication}
	writer, hasWriter := source.Writer()
	if hasWriter { // otherwise the source may be stopped on purpose, or lost
		f.Settles, f.Hosts = time.Minute, []string{o.Host.Name, writer.Name}
	}
	switch _, catchesUp := progress.TimeLeft(); {
	case catchesUp:
		observe.AddProgress(status, progress)
		f.Settles = 0
		f = f.Cure(o.Cluster+" is catching up with "+PartnerName(o.View), advice.Say("wait")).
			Explain("Replay is %s.", progress.Describe())
	case s.Streams || progress.Rate > 0:
		f = f.Cure(o.Cluster+" does not catch up with "+PartnerName(o.View), advice.Say(LagAdvice)).
			Explain("Replay is %s.", progress.Describe())
	default:
		f.Code, f.Broken = fault.StandbyNotStreaming, hasWriter
		f = observe.FromError(f, s.RefuseUnlessStreaming(o.View))
		f = f.Explain("On %s, %s", o.Host.Name, member.Logs(o.View).Quote(ctx, o))
	}
	status.AddFindings(f)
}

// Status adds the state of cross-cluster replication to a leader's status.
func Status(ctx context.Context, o *runner.Observer, node rest.Node, status *runner.Status) error {
	if partnerID(o.View) == "" || !node.HoldsLock() || !node.Up() {
		return nil
	}
	source := rest.OtherSide(ctx, o, o.View)
	if len(source) == 0 && o.Partner().Name != "" {
		status.AddFindings(describeSilence(o.View, node))
	}
	if node.TakesWrites() {
		status.AddFindings(primaryFaults(ctx, o, source)...)
		return nil
	}
	replay, err := ReadReplay(ctx, o, o.View)
	if err != nil {
		return err
	}
	status.Add(details.FactFollows, PartnerName(o.View))
	lag, figures := "unknown", runner.Values{}
	if _, hasWriter := source.Writer(); hasWriter || replay.Streams {
		bytes := replay.lagBytes(source)
		lag, figures = fmt.Sprintf("%.1f MB", float64(bytes)/1e6), values.Figure("source_lag_bytes", bytes)
	}
	status.AddValues(details.FactBehind, lag, figures)
	replay.addLag(ctx, o, source, status)
	return nil
}

// describeSilence returns the fault for a leader that cannot reach any member of the other cluster in a primary/standby
// pair.
func describeSilence(v *runner.View, node rest.Node) runner.Finding {
	risk := "whether that cluster still accepts writes"
	if node.TakesWrites() {
		risk = "whether that cluster is replicating or has taken over"
	}
	return runner.Finding{Code: fault.RegionUnreachable}.Cure(
		fmt.Sprintf("%s cannot reach any member of %s", v.Cluster, PartnerName(v)),
		advice.Say("check that patroni.rest_port is open between the clusters; to see both, ").Run("status")).
		Explain("It is unknown %s.", risk)
}

// WarnOfSilence warns at the end of a run if this host is the leader and cannot reach the other cluster in a
// primary/standby pair.
func WarnOfSilence(ctx context.Context, t *runner.Target) error {
	if t.Check || t.Partner().Name == "" {
		return nil
	}
	node, _ := rest.Of(t.Host).Node(ctx, t) // other steps report a member that does not respond
	if node.HoldsLock() && len(rest.OtherSide(ctx, t, t.View)) == 0 {
		t.Warn("%s", describeSilence(t.View, node))
	}
	return nil
}

func primaryFaults(ctx context.Context, o *runner.Observer, standby rest.Answers) (faults []runner.Finding) {
	if other := MergeAnswers(o.Partner().Name, standby); other.Primary != "" {
		cure := advice.Say("stop Patroni on all members of the cluster whose writes can be discarded, and ").
			Run("region-rejoin.yml")
		rejoin := func(winner, loser string) advice.Text {
			return advice.Say(winner+" has taken over by a failover, so ").Run("region-rejoin.yml", "-e", "consent="+loser)
		}
		switch partner.Compare(MergeAnswers(o.Cluster, rest.OwnSide(ctx, o, o.View)), other) {
		case partner.Supersedes:
			cure = rejoin(o.Cluster, other.Name)
		case partner.Superseded:
			cure = rejoin(other.Name, o.Cluster)
		default:
		}
		faults = append(faults, runner.Finding{Code: fault.TwoPrimaryClusters}.Cure(
			fmt.Sprintf("both %s and %s (%s) accept writes", o.Cluster, other.Name, other.Primary), cure))
	}
	if why := RefuseLostSlot(ctx, o); why != nil {
		f := runner.Finding{Code: fault.CheckFailed}
		if runner.IsRefused(why) {
			f.Code = fault.StandbySlotLost
		}
		faults = append(faults, observe.FromError(f, why))
	}
	return faults
}

// RefuseLostSlot refuses if the standby cluster's slot on this host has lost its WAL.
func RefuseLostSlot(ctx context.Context, o *runner.Observer) error {
	if o.Partner().Name == "" {
		return nil
	}
	live, err := member.ReadSlots(ctx, o, o)
	for _, slot := range live.Slots {
		if slot.Name == Slot(o.Partner().Name) && slot.Lost {
			return runner.Refusing("%s has lost its slot %s on %s", o.Partner().Name, slot.Name, o.Host.Name).
				Because("the standby cluster was behind by more than max_slot_wal_keep_size").
				Next("to recreate the slot, and to reinitialize the standby unless it is streaming, run `pgrun "+
					"region-rejoin.yml -e consent=%s`", o.Partner().Name)
		}
	}
	return err
}

// LagAdvice is for a standby cluster that does not catch up.
const LagAdvice = "look for a slow link, a write-heavy job, or a long query on the standby leader"
