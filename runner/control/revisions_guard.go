package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/runner"
)

// Each override names what it accepts, so that one which is left in a script accepts nothing later.
const (
	revertVariable    = "revert_revision"
	downgradeVariable = "downgrade_from"
)

type revisionOverrides struct {
	revisions []int  // whose keys may be reverted
	release   string // whose hosts may be downgraded
}

func (p *Plan) collectOverrides() {
	o := p.options
	if !slices.ContainsFunc(o.Playbook.Plays, appliesRoles) {
		return
	}
	p.overrides.release, _ = o.Inventory.TakeExtra(downgradeVariable, o.Problems)
	list, isGiven := o.Inventory.TakeExtra(revertVariable, o.Problems)
	if !isGiven {
		return
	}
	for text := range strings.SplitSeq(list, ",") {
		number, err := strconv.Atoi(text)
		if err != nil {
			o.Problems.Add(config.Pos{File: "-e"}, revertVariable,
				"%.20q is not a number: give the revisions that the refusal names, joined by commas", text)
		}
		p.overrides.revisions = append(p.overrides.revisions, number)
	}
}

// refuseOlderRun stops a run whose inventory or release is older than what the hosts have. It reports all refusals
// together. An instance that configures itself only warns, since nobody is there to decide.
func (r *run) refuseOlderRun(reviews []*review) {
	for _, v := range reviews {
		for _, refusal := range []*advice.Problem{r.checkRelease(v), r.checkReversals(v)} {
			if refusal == nil {
				continue
			}
			if r.options.Unattended {
				r.warnf("%v. %s", refusal.What, refusal.Why)
				continue
			}
			r.dropHost(v.hosts[0].name, "", refusal)
			r.diagnosed.explainsFailure = true // with old secrets, a diagnosis would find faults that the cluster lacks
			r.stop()
		}
	}
}

func (r *run) checkRelease(v *review) *advice.Problem {
	newest := release.Number
	hosts := v.listHosts(func(h *reviewedHost) bool {
		own := slices.MaxFunc([]string{h.release, h.State.Release}, release.Compare)
		newest = slices.MaxFunc([]string{newest, own}, release.Compare)
		return release.Compare(own, release.Number) > 0
	})
	if len(hosts) == 0 {
		return nil
	}
	if r.plan.overrides.release == newest {
		r.warnf("accepted by -e %s=%s: pgrun %s replaces the files of a newer release on %s",
			downgradeVariable, newest, release.Number, joinFirstFew(hosts))
		return nil
	}
	why := fmt.Sprintf("This run would put older programs, units and alert rules on %s.", joinFirstFew(hosts))
	if v.latest.Release == newest {
		why += fmt.Sprintf(" The newer release has applied %s.", v.latest)
	}
	return runner.Refusing("the hosts were set up by pgrun %s, but this is pgrun %s", newest, release.Number).
		Because("%s", why).Next("install pgrun %s or later", newest).
		Next("or, to downgrade the hosts, run this again with -e %s=%s", downgradeVariable, newest)
}

// checkReversals refuses the keys of a stale inventory. It warns of those whose age cannot be told.
func (r *run) checkReversals(v *review) *advice.Problem {
	var stale, doubtful, accepted []revision.Reversal
	for _, found := range v.findReversals() {
		switch {
		case slices.Contains(r.plan.overrides.revisions, found.By.Number):
			accepted = append(accepted, found)
		case len(found.Proofs) > 0:
			stale = append(stale, found)
		default:
			doubtful = append(doubtful, found)
		}
	}
	if len(accepted) > 0 {
		r.warnf("accepted by -e %s: this run reverts earlier changes.\n%s", revertVariable, describeReversals(accepted))
	}
	if len(doubtful) > 0 {
		r.warnf("this run reverts changes that were made from another directory. If that is not wanted, update the "+
			"inventory and its secrets.\n%s", describeReversals(doubtful))
	}
	if len(stale) == 0 {
		return nil
	}
	return refuseStale(r.plan.options.Registry, v.cluster, stale, accepted)
}

// findReversals returns each key once for each revision that it reverts, the oldest revision first.
func (v *review) findReversals() (all []revision.Reversal) {
	if len(v.keys) == 0 {
		return nil
	}
	for _, h := range v.hosts {
		for _, found := range h.FindReversals(v.current.Origin, v.log, v.checkout) {
			isSame := func(other revision.Reversal) bool { return other.Key == found.Key && other.By.ID == found.By.ID }
			if i := slices.IndexFunc(all, isSame); i < 0 {
				all = append(all, found)
			} else if len(found.Proofs) > 0 {
				all[i] = found
			}
		}
	}
	slices.SortStableFunc(all, func(a, b revision.Reversal) int {
		return cmp.Or(a.By.Compare(b.By), cmp.Compare(a.Key, b.Key))
	})
	return all
}

func refuseStale(registry runner.Registry, cluster string, stale, accepted []revision.Reversal) *advice.Problem {
	var proofs, numbers []string
	why := describeReversals(stale)
	for _, found := range stale {
		proofs = append(proofs, found.Proofs...)
		if known, key := traits.OfKey(registry, found.Key); known.IfStale[key] != "" {
			why += "\n" + known.IfStale[key]
		}
	}
	for _, found := range slices.Concat(accepted, stale) {
		numbers = append(numbers, strconv.Itoa(found.By.Number))
	}
	numbers = slices.Compact(numbers)
	return runner.Refusing("this inventory is older than the one that was applied to cluster %q", cluster).
		Because("%s\nThis run would revert those keys, but their files here are older:\n  %s", why,
			strings.Join(slices.Compact(slices.Sorted(slices.Values(proofs))), ",\n  ")).
		Next("update the inventory, as with git pull, and get the secrets that are not in git from their author").
		Next("or, to revert those keys, run this again with -e %s=%s", revertVariable, strings.Join(numbers, ","))
}

// describeReversals says who has changed which keys, and when.
func describeReversals(sorted []revision.Reversal) string {
	const maxKeys = 25 // the list of changes has all
	var lines []string
	for i, found := range sorted[:min(len(sorted), maxKeys)] {
		if i == 0 || sorted[i-1].By.ID != found.By.ID {
			lines = append(lines, fmt.Sprintf("In %s, a run from %s set:", found.By, found.By.Directory))
		}
		if lines = append(lines, "  "+found.Key); found.WasExtraVar {
			lines[len(lines)-1] += " (with -e)"
		}
	}
	if len(sorted) > maxKeys {
		lines = append(lines, fmt.Sprintf("  and %d more", len(sorted)-maxKeys))
	}
	return strings.Join(lines, "\n")
}

// warnOfNewerRelease is for runs that apply no keys. A switchover or a restore must work with the binary at hand.
func (r *run) warnOfNewerRelease() {
	for _, l := range r.activeLinks(r.plan.Hosts) {
		if release.Compare(l.release, release.Number) > 0 {
			r.warnf("%s was set up by pgrun %s, but this is pgrun %s. Install the newer release, and run site.yml with it "+
				"afterwards.", l.host, l.release, release.Number)
			return
		}
	}
}

// noteMixedReleases adds a note to the status of a cluster that has hosts of another release.
func (r *run) noteMixedReleases() {
	for _, hosts := range r.byCluster(r.plan.Hosts) {
		hostsOf, parts, next := map[string][]string{}, []string(nil), "site.yml updates the hosts"
		for _, l := range r.activeLinks(hosts) {
			if l.release != "" && l.release != release.Number {
				hostsOf[l.release] = append(hostsOf[l.release], l.host)
			}
		}
		for _, number := range slices.SortedFunc(maps.Keys(hostsOf), release.Compare) {
			parts = append(parts, fmt.Sprintf("%s has set up %s", number, joinFirstFew(hostsOf[number])))
			if release.Compare(number, release.Number) > 0 {
				next = "install " + number + " here"
			}
		}
		if len(parts) > 0 {
			r.emitEvent(runner.Event{Event: runner.EventNote, Host: hosts[0], Step: "release", Why: fmt.Sprintf(
				"mixed releases: this is pgrun %s, but %s (%s)", release.Number, strings.Join(parts, ", and "), next)})
		}
	}
}
