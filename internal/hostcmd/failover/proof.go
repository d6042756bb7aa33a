package failover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
)

const (
	// proofInterval is the longest time between two looks at etcd.
	proofInterval = 100 * time.Millisecond
	// catchUpTime is how long a candidate that is behind may still be receiving the missing WAL.
	catchUpTime = 300 * time.Millisecond
	// maxReplayStall is how long replay may stand still before another replica is preferred.
	maxReplayStall = 3 * time.Second
	// maxCatchUp is how long a candidate that would have to rebuild indexes waits for another replica.
	maxCatchUp = 15 * time.Second
)

// proof is one run of pre_promote.
type proof struct {
	*member
	tenure      int64
	firstTenure int64
	evidence    *evidence
	polling     context.Context // ends with the tenure
	stopPolling context.CancelFunc
	began       time.Time
	behindSince time.Time
	replay      replayWatch
	positionSum positionSum
	logged      string
	// provedAt is when the proof first held, for a member that sorts differently.
	provedAt   time.Time
	hasBlocked bool
}

// errRefused ends a proof with a result that waiting would not change.
var errRefused = errors.New("this member is not promoted")

// prove returns nil once this member may be promoted, and has recorded that in etcd. After an error Patroni releases
// the leader key, and the member stays out of elections for ttl.
//
// A member that has lost the key waits until Patroni ends the command. Patroni would otherwise remember the failure,
// and cancel the member's next promotion for it.
func (m *member) prove(ctx context.Context) error {
	p := &proof{member: m, began: time.Now(), evidence: newEvidence(), stopPolling: func() {}}
	defer func() { p.stopPolling() }()
	for timeout := time.Minute; ; {
		c, err := m.readCluster(ctx)
		if err == nil {
			timeout = 2 * c.settings.ttl() // a lost member's key must have time to expire
			err = p.attempt(ctx, c)
		}
		switch {
		case err == nil, errors.Is(err, errRefused):
			return err
		case time.Since(p.began) > timeout:
			return fmt.Errorf("%w: no proof after %s: %w", errRefused, timeout, err)
		case time.Since(p.began) > time.Second && err.Error() != p.logged:
			p.logged = err.Error()
			m.logf("the promotion waits: %s", p.logged)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-p.evidence.changed:
		case <-time.After(proofInterval):
		}
	}
}

// attempt returns nil if the promotion may go on, and otherwise what it lacks.
func (p *proof) attempt(ctx context.Context, c *cluster) error {
	if c.holder != p.Name {
		return errors.New("this member does not hold the leader key")
	}
	p.pollMembers(ctx, c)
	own, others := p.evidence.weigh(c, p.Name)
	if !own.isReplica() {
		return errors.New("this member's WAL position is not known")
	}
	candidate := c.describeReplica(p.Name, own.node)
	request, err := p.readRequest(ctx, c)
	if err != nil {
		return err
	}
	isForced := p.isForced(c, request)
	if err := p.undoOwnSync(ctx, c); err != nil {
		return err
	}
	if c.isEmptied() && !isForced {
		if err := p.compareAll(ctx, c, candidate, others); err != nil {
			return err
		}
	}
	verdict := c.Judge(candidate, others)
	if !isForced {
		if err := p.enforce(ctx, c, verdict); err != nil {
			return err
		}
		if err := p.checkReplay(ctx, c, own.node, slices.Clone(others)); err != nil {
			return err
		}
	}
	if err := p.checkCollations(ctx, c, candidate, others, request); err != nil {
		return err
	}
	if err := p.recordSlotGaps(ctx, c, request.Leader != "" && c.release().Reason == ""); err != nil {
		return err
	}
	return p.recordTerm(ctx, c, candidate, verdict)
}

func (p *proof) recordTerm(ctx context.Context, c *cluster, candidate rules.Replica, verdict rules.Verdict) error {
	term, sync := c.NextTerm(candidate, verdict.Outcome == rules.Proved)
	// Patroni has derived this member's synchronous_standby_names from an earlier /sync, so these voters may not be
	// the ones that confirm its commits. Except in the mode quorum, it has emptied that setting.
	if (c.keys[syncKey].Revision > p.firstTenure || c.settings.Mode != "quorum") && sync.Leader != "" {
		sync = rules.Sync{Leader: p.Name}
	}
	isWritten, err := p.write(ctx, c, p.appendSync([]api.KeyValue{{Key: p.key(termKey), Value: marshal(term)}}, sync)...)
	if !isWritten {
		return errors.Join(errors.New("the promotion is not yet recorded in etcd"), err)
	}
	p.logf("timeline %d ends at %s: %s", term.Ended, candidate.Position.LSN, describeProof(verdict))
	return p.skipTimelines(term)
}

func describeProof(verdict rules.Verdict) string {
	if verdict.Outcome == rules.Proved {
		return "this member has every acknowledged commit"
	}
	return "there is no proof that this member has every acknowledged commit"
}

// pollMembers starts to collect evidence. What was collected under an earlier tenure is void, since the members may
// have followed another holder in between.
func (p *proof) pollMembers(ctx context.Context, c *cluster) {
	if p.tenure != c.tenure() {
		p.stopPolling()
		p.tenure, p.firstTenure, p.evidence = c.tenure(), cmp.Or(p.firstTenure, c.tenure()), newEvidence()
		if r := c.release(); r.Reason != "" {
			p.logf("the leader key of %s was released early: %s", r.From, r.Reason)
		}
		p.polling, p.stopPolling = context.WithCancel(ctx)
	}
	for name, key := range c.members {
		p.evidence.poll(p.polling, name, func(ctx context.Context) (node, error) {
			n, err := p.web.readNode(ctx, key.APIURL)
			if err == nil && name == p.Name && n.Timeline == 0 {
				// Patroni needs a replication login for the timeline. A broken one must not keep a leader from restarting.
				control, _ := p.readControl(ctx)
				n.Timeline = control.LastTimeline()
			}
			return n, err
		})
	}
}

// enforce returns nil if a verdict allows the promotion. Otherwise it passes the key on where that helps.
func (p *proof) enforce(ctx context.Context, c *cluster, verdict rules.Verdict) error {
	if verdict.Outcome != rules.Behind {
		p.behindSince = time.Time{}
	} else if p.behindSince.IsZero() {
		p.behindSince = time.Now()
	}
	switch missing := strings.Join(verdict.Missing, ", "); verdict.Outcome {
	case rules.Proved, rules.Unprovable:
		return nil
	case rules.Superseded:
		why := "the promotion of " + verdict.Successor + " has ended this member's timeline"
		if _, runs := c.members[verdict.Successor]; !runs {
			return fmt.Errorf("%w: %s", errRefused, why)
		}
		return p.passKey(ctx, c, verdict.Successor, why)
	case rules.Behind:
		if verdict.Successor != "" && time.Since(p.behindSince) > catchUpTime {
			return p.passKey(ctx, c, verdict.Successor, "it has more WAL")
		}
		return fmt.Errorf("one of %s has more WAL than this member", missing)
	default:
		return fmt.Errorf("too few of %s follow this member", missing)
	}
}

// checkReplay returns nil unless this member's promotion would hang. A replay that only stands still, as in a recovery
// conflict, goes on by itself, so it is accepted if no replica can take the key instead.
func (p *proof) checkReplay(ctx context.Context, c *cluster, own node, others []rules.Replica) error {
	isStopped := p.isReplayStopped()
	if !isStopped && p.replay.isMoving(ctx, p.member, own) {
		return nil
	}
	sync := c.TrustedSync()
	successor := rules.ChooseBest(slices.DeleteFunc(others, func(r rules.Replica) bool {
		return own.position().IsAhead(r.Position) || sync.Leader != "" && !sync.Has(r.Name)
	}))
	switch {
	case successor == "" && !isStopped:
		return nil
	case successor != "" && (isStopped || time.Since(p.began) > maxReplayStall):
		return p.passKey(ctx, c, successor, "this member's replay hangs")
	}
	return errors.New("this member's replay hangs")
}

// checkCollations makes a member that sorts differently the last choice, unless an operator has chosen it: it passes
// the key to another replica as soon as that one has all its WAL. Failing that, it blocks the affected databases.
func (p *proof) checkCollations(ctx context.Context, c *cluster, own rules.Replica, others []rules.Replica,
	request manualRequest,
) error {
	isChosen := p.isForced(c, request) || request.Leader != "" || c.release().Named == p.Name
	if own.SortsDifferently && !isChosen {
		if p.provedAt.IsZero() {
			p.provedAt = time.Now()
		}
		better := lists.Filter(others, func(r rules.Replica) bool { return r.CanLead && !r.SortsDifferently })
		level := lists.Filter(better, func(r rules.Replica) bool { return !own.Position.IsAhead(r.Position) })
		if len(level) > 0 {
			return p.passKey(ctx, c, rules.ChooseBest(level), "this member sorts text differently")
		}
		if len(better) > 0 && time.Since(p.provedAt) < maxCatchUp {
			return fmt.Errorf("%s has no indexes to rebuild, but still lacks WAL", rules.ChooseBest(better))
		}
	}
	if p.hasBlocked {
		return nil
	}
	err := p.blockStale(ctx, c)
	p.hasBlocked = err == nil
	return err
}

// passKey always returns an error, since the member is not promoted.
func (p *proof) passKey(ctx context.Context, c *cluster, to, why string) error {
	isWritten, err := p.handOver(ctx, c, to, c.release())
	if isWritten {
		p.logf("passing the leader key to %s: %s", to, why)
	}
	return errors.Join(fmt.Errorf("%s is to be promoted instead", to), err)
}

// manualRequest is the key /failover. Leader is set in a switchover.
type manualRequest struct{ Leader, Member string }

// readRequest returns the request that gave this member the leader key, or the zero value. Patroni empties /failover
// once the member has the key.
func (p *proof) readRequest(ctx context.Context, c *cluster) (request manualRequest, err error) {
	kv := c.keys[failoverKey]
	if kv.Revision > c.tenure() {
		kv, err = p.readEarlier(ctx, failoverKey, kv)
	}
	_ = json.Unmarshal(kv.Value, &request) // an empty key is no request
	return request, err
}

// isForced reports whether an operator has chosen this member, and so accepts a loss: by failover.yml with force, by
// Patroni's manual failover, or by promoting a standby cluster.
func (p *proof) isForced(c *cluster, request manualRequest) bool {
	return c.release().IsForced || c.settings.Pause.IsOn() || c.members[p.Name].Role == "standby_leader" ||
		request == manualRequest{Member: p.Name}
}

// undoOwnSync gives c the voters of the last leader. Unless synchronous_mode is quorum, Patroni has replaced them by
// this member alone before each attempt to promote it.
func (p *proof) undoOwnSync(ctx context.Context, c *cluster) error {
	if c.settings.Mode == "quorum" {
		return nil
	}
	for kv := c.keys[syncKey]; c.IsSyncNewer && c.Sync.IsAlone(p.Name) && c.Term.Leader != p.Name; {
		var err error
		if kv, err = p.readEarlier(ctx, syncKey, kv); err != nil {
			return err
		}
		c.setSync(kv)
	}
	return nil
}

// readEarlier returns a key as it was before a change, or the zero value if it did not exist or etcd has forgotten it.
func (m *member) readEarlier(ctx context.Context, name string, change api.KeyValue) (api.KeyValue, error) {
	kv, _, err := m.etcd.GetAt(ctx, m.key(name), change.Revision-1)
	if refusal, is := errors.AsType[*api.Refusal](err); is && !refusal.Elsewhere() {
		return api.KeyValue{}, nil
	}
	return kv, err
}
