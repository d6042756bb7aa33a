package failover

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
)

const (
	// idleInterval and busyInterval are the times between two looks at etcd, without and with a recent suspicion.
	idleInterval = time.Second
	busyInterval = 100 * time.Millisecond
	// reconnectTime is how long etcd must have been reachable before this member votes. If it was this host that was cut
	// off, the leader answers a probe within that time.
	reconnectTime = 2 * probeInterval
)

// watch is the daemon on each member. It ends the waiting for a leader that does not serve, and stops a primary that
// has been replaced. A wrong vote costs a failover, and never a commit: the proof follows.
type watch struct {
	*member
	limits Limits

	tenure      int64
	tenureBegan time.Time
	prober      *prober
	stopProber  context.CancelFunc
	// unreachableAt is when etcd last failed or was slow.
	unreachableAt time.Time
	// servedAt is the last revision at which this member had nothing against the leader. Older votes do not count.
	servedAt int64
	vote     Reason
	wokenAt  time.Time
	wasHeld  bool // the leader key, by this member

	disk                    diskWatch
	stall                   stallWatch
	etcdMoved               time.Time
	forSlots, forCollations chan *cluster
}

// runWatch returns when ctx ends, or with one of RetagExitCodes. When pgrun has replaced the binary or the
// configuration, it executes the binary again, so that its unit stays active.
func (m *member) runWatch(ctx context.Context, limits Limits) (int, error) {
	w := &watch{member: m, limits: limits, stopProber: func() {}}
	w.forSlots, w.forCollations = make(chan *cluster), make(chan *cluster)
	defer func() { w.stopProber() }()
	defer close(w.forSlots)
	defer close(w.forCollations)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var exitCode atomic.Int64
	go m.watchSlots(ctx, w.forSlots)
	go m.watchCollations(ctx, w.forCollations, func(wanted pgcollation.Providers) {
		if code := m.chooseRetagCode(wanted); code != 0 {
			m.logf("restarting to set the tag %s to %q", pgcollation.Tag, wanted)
			exitCode.Store(int64(code))
			stop()
		}
	})
	self, err := os.Executable()
	if err != nil {
		return 1, err
	}
	isOutdated := watchFiles(self, configPath)
	var logged string
	for !isOutdated() {
		err := errors.Join(w.undoSkip(), w.look(ctx))
		if err != nil && logged == "" && ctx.Err() == nil {
			m.logf("%v", err)
		}
		if logged = ""; err != nil {
			logged = err.Error()
		}
		if w.pause(ctx) != nil {
			break
		}
	}
	if ctx.Err() == nil {
		err = syscall.Exec(self, os.Args, os.Environ())
	}
	return int(exitCode.Load()), err
}

func watchFiles(paths ...string) (isAnyReplaced func() bool) {
	var before []os.FileInfo
	for _, path := range paths {
		info, _ := os.Stat(path)
		before = append(before, info)
	}
	return func() bool {
		for i, path := range paths {
			if info, err := os.Stat(path); err == nil && !os.SameFile(info, before[i]) {
				return true
			}
		}
		return false
	}
}

// pause waits for the next look. Meanwhile it wakes Patroni where that shortens an outage, which needs no etcd.
func (w *watch) pause(ctx context.Context) error {
	for end := time.Now().Add(idleInterval); time.Now().Before(end); {
		interval := probeInterval
		if w.prober != nil && w.prober.read().isSuspect(time.Now()) {
			interval = busyInterval
		}
		if err := modules.Pause(ctx, interval); err != nil {
			return err
		}
		if w.prober == nil {
			// Patroni would notice a crash only in its next HA loop.
			w.wakeIf(ctx, w.wasHeld && w.hasCrashed())
			continue
		}
		signs := w.prober.read()
		// If Patroni uses the etcd member on a lost leader's host, it finds that out only by a request that times out.
		w.wakeIf(ctx, w.limits.Silence > 0 && time.Since(signs.answered) > suspicionTime)
		if signs.judge(time.Now(), w.limits) != "" && time.Since(signs.pinged) < hangTime {
			break
		}
	}
	return nil
}

// hasCrashed reports whether the postmaster is gone, and has left its PID file.
func (w *watch) hasCrashed() bool {
	_, err := os.Stat(w.PostgreSQL.DataDir + "/postmaster.pid")
	return err == nil && w.findPostmaster() == 0
}

func (w *watch) wakeIf(ctx context.Context, isNeeded bool) {
	if isNeeded && time.Since(w.wokenAt) > time.Second {
		w.wokenAt = time.Now()
		go w.wakePatroni(ctx)
	}
}

func (w *watch) look(ctx context.Context) error {
	asked := time.Now()
	c, err := w.readCluster(ctx)
	if err != nil || time.Since(asked) > time.Second {
		w.unreachableAt = time.Now()
	}
	if err != nil {
		return err
	}
	w.followTenure(ctx, c)
	if w.findPostmaster() != 0 {
		switch isSuperseded, err := w.isSuperseded(ctx, c); {
		case err != nil:
			return err
		case isSuperseded:
			return w.fence(ctx, c)
		}
	}
	for _, beside := range []chan *cluster{w.forSlots, w.forCollations} {
		select {
		case beside <- c:
		default: // it is busy
		}
	}
	if c.holder == w.Name {
		return w.lookAsLeader(ctx, c)
	}
	if w.wasHeld && c.holder != "" && w.disarmWatchdog(ctx) {
		w.wasHeld = false
	}
	return w.lookAsReplica(ctx, c)
}

// followTenure probes the holder of the leader key, if this member's vote counts.
func (w *watch) followTenure(ctx context.Context, c *cluster) {
	if c.tenure() != w.tenure {
		w.tenure, w.tenureBegan, w.stall = c.tenure(), time.Now(), stallWatch{}
		w.endProbes()
	}
	_, runs := c.members[w.Name]
	leader, isKnown := c.members[c.holder]
	switch isVoter := runs && c.holder != w.Name && c.TrustedSync().Has(w.Name); {
	case !isVoter || !c.settings.isAutomatic() || w.limits.Silence == 0:
		w.endProbes()
	case w.prober == nil && isKnown:
		var probing context.Context
		probing, w.stopProber = context.WithCancel(ctx)
		w.prober = w.startProber(probing, leader)
	}
}

func (w *watch) endProbes() {
	w.stopProber()
	w.prober = nil
}

func (w *watch) lookAsLeader(ctx context.Context, c *cluster) error {
	w.wasHeld = true
	var own report
	if w.limits.Silence > 0 && w.disk.isHung(w.PostgreSQL.DataDir) {
		own.Reason = ReasonDiskHung
	}
	// Each is needed without the others.
	return errors.Join(w.withdrawVoters(ctx, c), w.publish(ctx, c, own), w.adopt(ctx, c), w.moveEtcdLeadership(ctx, c))
}

func (w *watch) lookAsReplica(ctx context.Context, c *cluster) error {
	own := report{Reason: w.judgeLeader(ctx, c)}
	if own.Reason != w.vote && own.Reason != "" {
		w.logf("the leader %s does not serve: %s", c.holder, own.Reason)
	}
	if w.vote = own.Reason; w.vote == "" {
		w.servedAt = c.revision
	}
	var unknown error
	if w.isAwaited(c) {
		leaving, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		own.HasLeft, unknown = w.leaveFor(leaving, c.members[c.holder].address())
	}
	if own != (report{}) {
		own.IsReplayStopped = w.isReplayStopped()
	}
	if err := errors.Join(w.publish(ctx, c, own), unknown); err != nil || w.vote == "" || own.IsReplayStopped {
		return err
	}
	return w.takeKey(ctx, c)
}

// isAwaited reports whether the holder's proof has waited for a while, perhaps for this member.
func (w *watch) isAwaited(c *cluster) bool {
	holder, isKnown := c.members[c.holder]
	return isKnown && holder.Role == "replica" && c.Term.Leader != c.holder && c.settings.isAutomatic() &&
		c.members[w.Name].Role == "replica" && time.Since(w.tenureBegan) > idleInterval/2
}

func (w *watch) judgeLeader(ctx context.Context, c *cluster) Reason {
	if w.prober == nil || time.Since(w.unreachableAt) < reconnectTime {
		return ""
	}
	if reason := w.prober.read().judge(time.Now(), w.limits); reason != "" {
		return reason
	}
	if w.stall.isStalled(ctx, w.member, c) {
		return ReasonDiskHung
	}
	return ""
}

// takeKey hands the leader key to this member if all voters agree, and none is a better candidate.
func (w *watch) takeKey(ctx context.Context, c *cluster) error {
	sync := c.TrustedSync()
	if !w.isUnanimous(c, sync) {
		return nil
	}
	if isInProcedure, err := w.isInProcedure(ctx); err != nil || isInProcedure {
		return err
	}
	if c.ChooseSuccessor(w.listReplicas(ctx, c, sync.Has)) != w.Name || w.judgeLeader(ctx, c) == "" {
		return nil
	}
	isWritten, err := w.handOver(ctx, c, w.Name, handover{Reason: w.vote})
	if isWritten {
		w.logf("took the leader key from %s: %s", c.holder, w.vote)
	}
	return err
}

func (w *watch) isUnanimous(c *cluster, sync rules.Sync) bool {
	agreeing := []string{c.holder, w.Name}
	for name := range c.members {
		if c.reportOf(name).Reason != "" && c.keys[reportsPrefix+name].Revision > w.servedAt {
			agreeing = append(agreeing, name)
		}
	}
	return !slices.ContainsFunc(sync.Members(), func(voter string) bool {
		return !slices.ContainsFunc(agreeing, func(name string) bool { return strings.EqualFold(name, voter) })
	})
}
