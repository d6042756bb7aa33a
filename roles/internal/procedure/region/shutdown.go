package region

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// runningSource returns a host of the unmanaged source whose server responds, or "".
func runningSource(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	s := standbykit.SourceServers(v)
	for _, host := range s.Hosts {
		runs, err := member.Answers(ctx, r, member.Server(v), "--host="+host, "--port="+strconv.Itoa(s.Port))
		if err != nil {
			return "", err
		}
		if runs {
			return host, nil
		}
	}
	return "", nil
}

// refuseRunningSource refuses while any server of the source responds, because a replica there could be promoted.
func (j *job) refuseRunningSource(ctx context.Context, r modules.Reader) error {
	host, err := runningSource(ctx, r, j.View)
	if err != nil {
		return err
	}
	if host == "" {
		return nil
	}
	return runner.Refusing("the source %s is still running, so %s is not promoted as a second primary", host, j.Cluster).
		Next("to check that %s is streaming and has no lag, run `pgrun status`", j.Cluster).
		Next("to stop the source cleanly and permanently on Debian, put \"manual\" in its start.conf, and stop its own "+
			"unit (pg_lsclusters has the name, and the unit postgresql does not wait), as in `systemctl stop "+
			"postgresql@%d-main`", member.Major(j.View)).
		Next("or, under Patroni, run `patronictl pause --wait`; then, on the leader before the replicas, run "+
			"`%s/pg_ctl stop -D DATA`", postgres.Wanted(j.View).Bin).Next("%s", j.checkpointAdvice())
}

func (j *job) checkpointAdvice() advice.Text {
	return advice.Format("on the stopped primary, `LC_ALL=C %s/pg_controldata DATA` (Debian's path) must print the "+
		"cluster state \"shut down\"; then pass its \"Latest checkpoint location\" to "+
		"`pgrun region-switchover.yml -e to=%s -e checkpoint=LOCATION`", postgres.Wanted(j.View).Bin, j.Cluster)
}

func validCheckpoint(v *runner.View, value string) error {
	if _, is := standbykit.Foreign(v); !is {
		return errors.New("is only for a source that pgrun does not manage: omit it")
	}
	if _, err := wal.ParseLSN(value); err != nil {
		return fmt.Errorf("%q is not a WAL location: pass what pg_controldata prints, such as 0/13000028", value)
	}
	return nil
}

// refuseUnproven checks that the standby's WAL ends at the source's final checkpoint, whose location the operator
// supplies.
func (j *job) refuseUnproven(ctx context.Context) error {
	// A shutdown checkpoint in the standby's WAL is not proof: it may come from an earlier restart of the source, after
	// which the standby failed to reconnect.
	if err := j.refuseRunningSource(ctx, j); err != nil {
		return err
	}
	given := j.given.Checkpoint
	if given == "" {
		return runner.Refusing("the end of the WAL of %s is unknown", standbykit.PartnerName(j.View)).Next("%s",
			j.checkpointAdvice())
	}
	replay, err := standbykit.ReadReplay(ctx, j, j.View)
	if err != nil {
		return err
	}
	refusal := runner.Refusing("the source's last checkpoint is at %s, but the WAL of %s ends at %s", given, j.Cluster,
		formatLSN(replay.Received))
	const restart = "start the source, and stop it cleanly once `pgrun status` reports no faults"
	switch past := replay.Received - parsePosition(given); {
	case past <= 0:
		refusal = refusal.Because("the standby has not received all WAL").Next(restart)
	case past > maxCheckpointBytes:
		refusal = refusal.Because("the standby is ahead, so that location was read before the source had stopped, or "+
			"the source has not stopped cleanly").Next("read the location again: %s", j.checkpointAdvice()).
			Next("if the cluster state is still not \"shut down\", " + restart)
	default:
		return nil
	}
	return refusal.Next("if the source is lost, see region-failover.yml")
}

// awaitForeignShutdown verifies that all WAL of a stopped source has arrived: a server writes nothing after its
// shutdown checkpoint.
//
// Gauge: the WAL that is left to replay.
func (j *job) awaitForeignShutdown(ctx context.Context, h modules.Host) error {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		replay, err := standbykit.ReadReplay(ctx, r, j.View)
		if err != nil {
			return "", err
		}
		if replay.Streams || replay.Replayed < replay.Received {
			reportLastWAL(ctx, replay, replay.Received)
			return "replay is in progress", nil
		}
		last, err := j.lastRecord(ctx, h, replay.Replayed)
		if err != nil {
			return "", err
		}
		if strings.Contains(last, "desc: CHECKPOINT_SHUTDOWN") {
			return "", nil
		}
		return fmt.Sprintf("the WAL here ends at %s without a shutdown checkpoint, so the source may have more: start the "+
			"source, and stop it cleanly when %s streams; if the source is lost, see region-failover.yml",
			formatLSN(replay.Replayed),
			j.Cluster), nil
	}
	lastWAL := "the last WAL of " + standbykit.PartnerName(j.View)
	err := modules.Wait(ctx, h, modules.Until{Name: lastWAL, For: lastWAL, Met: met,
		Every:    3 * fastPoll,
		Deadline: replayTimeout, Failed: j.kit().ReportServer().AsFailed()})
	if err != nil {
		return err
	}
	return j.refuseUnproven(ctx)
}

// lastRecord returns pg_waldump's line for the WAL record that ends at the given position, or "" if that record is too
// long to be a checkpoint.
func (j *job) lastRecord(ctx context.Context, h modules.Host, end int64) (string, error) {
	node, err := rest.Of(j.Host).Node(ctx, h)
	if err != nil {
		return "", err
	}
	pg := postgres.Wanted(j.View)
	// Try two start positions: with archiving on, the shutdown checkpoint begins a new segment, and the rest of the
	// previous segment has no valid pages.
	const page = 8192
	for _, start := range []int64{end - maxCheckpointBytes, (end - 1) / page * page} {
		result, err := h.Exec(ctx, modules.Command{User: pgusers.Superuser, Argv: []string{
			pg.Bin + "/pg_waldump", "--path=" + pg.Data + "/pg_wal", "--timeline=" + strconv.Itoa(node.Timeline),
			"--start=" + formatLSN(start), "--end=" + formatLSN(end),
		}})
		if _, unread := errors.AsType[*modules.ExitError](err); unread {
			continue
		}
		if err != nil {
			return "", err
		}
		lines := strings.Split(strings.TrimSpace(string(result.Stdout)), "\n")
		return lines[len(lines)-1], nil
	}
	return "", nil
}
