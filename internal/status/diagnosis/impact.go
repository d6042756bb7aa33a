package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// Assess returns the impact for one cluster, from its hosts' records and its ordered faults. It returns the zero value
// for a cluster without database hosts.
func Assess(records, faults []runner.Event, queried []string) runner.Impact {
	v := collectViews(records, faults, queried)
	if len(v.layout.Members) == 0 {
		return runner.Impact{}
	}
	if v.isStopped() {
		stopped := no("the cluster is stopped")
		return runner.Impact{Writes: stopped, Reads: stopped, Failover: stopped, Restore: v.assessRestore()}
	}
	return runner.Impact{
		Writes: v.unlessClosed(v.assessWrites()), Reads: v.unlessClosed(v.assessReads()),
		Failover: v.unlessRejected(v.assessFailover()), Restore: v.assessRestore(),
	}
}

func (v views) unlessClosed(verdict runner.Verdict) runner.Verdict {
	switch {
	case v.closed.Why != "" && !v.closed.IsPartial:
		return no("%s", v.closed.Why)
	case v.closed.IsPartial && verdict.State == VerdictYes:
		return runner.Verdict{State: VerdictPartly, Why: v.closed.Why}
	}
	return verdict
}

func newVerdict(state runner.VerdictState, format string, args ...any) runner.Verdict {
	return runner.Verdict{State: state, Why: fmt.Sprintf(format, args...)}
}

func yes(format string, args ...any) runner.Verdict {
	return newVerdict(VerdictYes, format, args...)
}

func no(format string, args ...any) runner.Verdict {
	return newVerdict(VerdictNo, format, args...)
}

func unknown(format string, args ...any) runner.Verdict {
	return newVerdict(VerdictUnknown, format, args...)
}

func (v views) assessWrites() runner.Verdict {
	leader, found := v.findLeader()
	switch {
	case !found && isLossy(v.faults, v.bestView().Leader):
		return unknown("the leader %s responds only intermittently, and still holds its lock", v.bestView().Leader)
	case !found && v.renewer != "":
		return v.assessSilentLeader()
	case !found:
		return cmp.Or(v.explainBlindness(), v.explainNoLeader())
	case leader.StandbyLeader:
		return no("this is a standby cluster; %s is its leader", leader.Name)
	}
	servers := []string{leader.Name}
	if !hasLossFault(v.faults, leader.Name) {
		return v.assessCommits(v.assessPath(runner.Writes, servers, func(b observed.Balancer) []string { return b.Writes }))
	}
	// Whether its last health check got through is chance.
	verdict := v.assessPath(runner.Writes, servers, func(observed.Balancer) []string { return servers })
	if verdict.State != VerdictYes {
		return verdict
	}
	return newVerdict(VerdictPartly, "the leader %s responds only intermittently", leader.Name)
}

// assessCommits adds to the verdict on reaching the leader what a missing synchronous replica means.
func (v views) assessCommits(verdict runner.Verdict) runner.Verdict {
	switch view := v.bestView(); {
	case verdict.State == VerdictNo:
	case view.BlocksCommits:
		return no("commits wait for a replica (synchronous_mode_strict)")
	case view.HasOneCopy:
		verdict.Why += "; commits have only one copy, since no replica is synchronous"
	}
	return verdict
}

func (v views) explainNoLeader() runner.Verdict {
	view := v.bestView()
	holder, responds := v.findMember(view.Leader)
	switch {
	case len(v.clusters) == 0:
		return no("no member is running")
	case !view.ReadsEtcd:
		return no("there is no leader, and Patroni cannot read etcd")
	case view.Leader == "" && view.Paused:
		return no("there is no leader, and Patroni is paused")
	case view.Leader == "":
		return no("there is no leader")
	case responds && !v.isIsolated(view.Leader) && !holder.Up:
		return no("PostgreSQL is not running on the leader %s", view.Leader)
	case responds && !v.isIsolated(view.Leader):
		return no("a failover is under way; %s is being promoted", view.Leader)
	case !responds && !slices.Contains(v.queried, view.Leader): // only one link may be broken
		return unknown("the leader %s was not asked, and does not respond to the members that were; "+
			"if it is lost, its lock expires", view.Leader)
	}
	return v.explainLostLeader(view)
}

func (v views) assessReads() runner.Verdict {
	var running []string
	for _, name := range v.layout.Members {
		// Without Patroni's report, a balancer's health checks decide.
		m, responds := v.findMember(name)
		if m.Up || name == v.renewer || !responds && len(v.balancers) > 0 && v.mayRun(rolePatroni, name) {
			running = append(running, name)
		}
	}
	if len(running) > 0 {
		return v.assessPath(runner.Reads, running, func(b observed.Balancer) []string { return b.Reads })
	}
	if unseen := v.listUnseen(); len(unseen) > 0 {
		return cmp.Or(v.explainBlindness(), unknown("%s did not report, and no other member is running", joinHosts(unseen)))
	}
	return no("no member is running")
}

// assessPath returns whether clients get through to one of the servers.
func (v views) assessPath(
	ability runner.Ability, servers []string, routesOf func(observed.Balancer) []string,
) runner.Verdict {
	usable := slices.DeleteFunc(slices.Clone(servers), func(host string) bool { return v.whyStopped(host, ability) != "" })
	if len(usable) == 0 {
		return no("%s", v.whyStopped(servers[0], ability))
	}
	if len(v.layout.Balancers) == 0 {
		return v.unlessHindered(yes("on %s", joinHosts(usable)), ability, usable)
	}
	entries, verdict := v.listEntries()
	var working, routed []string
	for _, host := range entries {
		b, reported := v.balancers[host]
		routes := slices.DeleteFunc(slices.Clone(routesOf(b)), func(s string) bool { return !slices.Contains(usable, s) })
		switch why := v.whyStopped(host, ability); {
		case why != "":
			verdict = no("%s", why)
		case !reported && v.mayRun(roleHAProxy, host), v.layout.HasVirtualIP && len(v.holders) == 0:
			return unknown("%s could serve, but the balancer %s has not reported", joinHosts(usable), host)
		case !reported:
			verdict = v.explainSilentBalancer(host, ability)
		case len(routes) == 0:
			verdict = v.explainNoRoute(host, ability, usable)
		default:
			working, routed = append(working, host), append(routed, routes...)
		}
	}
	if len(working) == 0 {
		return verdict
	}
	routed = slices.DeleteFunc(usable, func(s string) bool { return !slices.Contains(routed, s) })
	return v.unlessHindered(yes("on %s, through %s", joinHosts(routed), joinHosts(working)), ability,
		slices.Concat(routed, working))
}

// explainSilentBalancer is for an HAProxy whose routes are not known. At a limit, it still serves connected clients.
func (v views) explainSilentBalancer(host string, ability runner.Ability) runner.Verdict {
	for _, e := range v.faults {
		if e.Host == host && e.Role == roleHAProxy && e.Finding.Hinders&ability != 0 {
			return runner.Verdict{State: VerdictPartly, Why: describeHarm(e, ability)}
		}
	}
	return no("HAProxy is not serving on %s", host)
}

// listEntries returns the balancers at which clients arrive, those that have reported first. The verdict applies if
// there is none.
func (v views) listEntries() ([]string, runner.Verdict) {
	entries := slices.Clone(v.layout.Balancers)
	if v.layout.HasVirtualIP {
		if len(v.holders) > 0 {
			return v.holders, runner.Verdict{}
		}
		entries = slices.DeleteFunc(entries, func(host string) bool { return !v.mayHoldIP(host) })
		return entries, no("no balancer has the virtual IP")
	}
	if len(v.balancers) > 0 { // one that works is enough for a client that lists them all
		entries = slices.DeleteFunc(entries, func(host string) bool { return v.mayRun(roleHAProxy, host) })
	}
	return entries, runner.Verdict{}
}

// unlessHindered returns the verdict, unless a fault on one of the hosts keeps some clients out.
func (v views) unlessHindered(verdict runner.Verdict, ability runner.Ability, hosts []string) runner.Verdict {
	for _, e := range v.faults {
		if e.Finding.Hinders&ability != 0 && (fault.IsReplicated(e.Finding.Code) || slices.Contains(hosts, subjectOf(e))) {
			return runner.Verdict{State: VerdictPartly, Why: describeHarm(e, ability)}
		}
	}
	return verdict
}

func (v views) assessFailover() runner.Verdict {
	leader, found := v.findLeader()
	view := v.bestView()
	switch {
	case len(v.layout.Members) == 1:
		return no("the inventory has no other member")
	case !found && v.renewer != "":
		return no("not while %s renews its lock", v.renewer)
	case !found:
		if writes := v.assessWrites(); writes.State == VerdictUnknown {
			return writes
		}
		return no("there is no leader now")
	case !view.ReadsEtcd:
		return no("Patroni cannot read etcd")
	case view.Paused:
		return no("Patroni is paused")
	case slices.ContainsFunc(v.layout.Etcd, func(host string) bool { return v.etcd[host].IsFull }):
		return no("etcd is full, and rejects writes")
	}
	candidates, refusal := v.listCandidates(view, leader.Name)
	if len(candidates) == 0 {
		return refusal
	}
	if slices.Equal(v.layout.Balancers, []string{leader.Name}) {
		return no("the only balancer runs on the leader %s", leader.Name)
	}
	return cmp.Or(v.checkQuorumWithout(leader.Name), assessSuccessors(view, leader.Name, candidates))
}

// listCandidates returns the replicas that Patroni may promote and clients could reach, or why there is none.
func (v views) listCandidates(view observed.Cluster, leader string) (names []string, refusal runner.Verdict) {
	refusal = no("no replica can take over%s", describeBars(view, leader))
	for _, m := range view.Members {
		if m.Name == leader || !m.Candidate || !isEligible(view, m) {
			continue
		}
		if why := cmp.Or(v.whyStopped(m.Name, runner.Failover), v.whyDamaged(m.Name)); why != "" {
			refusal = no("%s", why)
			continue
		}
		for _, host := range v.layout.Balancers { // Patroni does not know, and may choose it
			if slices.Contains(v.balancers[host].Unreachable, m.Name) {
				return nil, no("Patroni may promote %s, to which %s cannot send clients", m.Name, host)
			}
		}
		names = append(names, m.Name)
	}
	return names, refusal
}

// whyDamaged returns the sign of damaged data on a member, or "".
func (v views) whyDamaged(host string) string {
	for _, e := range v.faults {
		if e.Host == host && codes(fault.DataCorrupted, fault.ChecksumFailures).has(e) {
			return host + " would take over with damaged data"
		}
	}
	return ""
}

// checkQuorumWithout returns the zero value if etcd keeps its quorum without a host.
func (v views) checkQuorumWithout(lost string) runner.Verdict {
	var left, unasked int
	voters := v.listVoters()
	for _, voter := range voters {
		switch host := voter.Host; {
		case host == lost, !voter.HasStarted:
		case v.etcd[host].InQuorum:
			left++
		case v.mayRun(roleEtcd, host) && !v.hasExpired(roleEtcd, host):
			unasked++
		}
	}
	all := len(voters)
	switch {
	case all == 0 || 2*left > all:
		return runner.Verdict{}
	case 2*(left+unasked) > all:
		return unknown("not all members of etcd have reported")
	}
	return no("without %s, etcd would have %d of %d members, and no quorum", lost, left, all)
}

func (v views) assessRestore() runner.Verdict {
	if !v.layout.HasBackups {
		return no("the inventory has no backups")
	}
	if len(v.archives) == 0 {
		return v.explainNoRepository()
	}
	best := slices.MaxFunc(v.dateArchives(), func(a, b observed.Archive) int {
		return cmp.Or(compareBool(a.Current, b.Current), a.Until.Compare(b.Until), compareBool(a.IsUnknown, b.IsUnknown))
	})
	leader, _ := v.findLeader()
	archiver := subtractArchived(v.archivers[leader.Name], best)
	if best.IsUnknown {
		return v.noteStoppedArchiver(unknown("%s%s", best.Why, describeBacklog(archiver)))
	}
	if best.Until.IsZero() {
		return no("%s", cmp.Or(best.Why, "there is no backup"))
	}
	verdict := yes("up to %s, from %s", best.Until.UTC().Format("2006-01-02 15:04:05Z"), best.Repository)
	verdict.Until = best.Until.UTC()
	why := ""
	if !best.Current {
		why = cmp.Or(best.Why, "later WAL is missing")
	} else if slices.ContainsFunc(v.faults, v.stopsArchiving) {
		why = "later WAL is not archived"
	} else if i := slices.IndexFunc(v.faults, codes(fault.ArchiveTimelineAhead).has); i >= 0 {
		why = v.faults[i].Finding.Harm
	}
	if why != "" {
		verdict.State, verdict.Why = VerdictPartly, verdict.Why+"; "+why
	}
	verdict.Why += describeBacklog(archiver)
	return verdict
}

// findNewestMoment corrects the time at which a repository last received WAL, which may have been written long before.
func findNewestMoment(a observed.Archive, leader observed.Archiver) time.Time {
	if leader.Until.IsZero() {
		return a.Until
	}
	return time.Unix(min(a.Until.Unix(), max(leader.Until.Unix(), a.BackupEnd.Unix())), 0)
}

func describeBacklog(a observed.Archiver) string {
	if a.Bytes == 0 {
		return ""
	}
	return fmt.Sprintf("; %s of WAL wait to be archived, the oldest for %s", gauge.Bytes.Format(a.Bytes),
		duration.Rounded(a.Age))
}

// explainNoRepository does not say "no" for a backup host that is down: its repository may be in S3.
func (v views) explainNoRepository() runner.Verdict {
	verdict := unknown("no repository was read")
	for _, e := range v.faults {
		if isDead(e) && slices.Contains(v.layout.BackupHosts, e.Host) {
			verdict = unknown("the backup host %s is down", e.Host)
		}
	}
	return v.noteStoppedArchiver(verdict)
}

func (v views) noteStoppedArchiver(verdict runner.Verdict) runner.Verdict {
	if slices.ContainsFunc(v.faults, v.stopsArchiving) {
		verdict.Why += "; new WAL is not archived"
	}
	return verdict
}

// stopsArchiving reports whether a fault keeps WAL from all repositories. If one of them is behind and another is
// current, only a fault of the leader does.
func (v views) stopsArchiving(e runner.Event) bool {
	leader, _ := v.findLeader()
	isOneBehind := slices.ContainsFunc(v.archives, func(a observed.Archive) bool { return !a.Current && !a.IsUnknown })
	return e.Finding.Stops&runner.Restore != 0 && (!isOneBehind || e.Host == leader.Name)
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
