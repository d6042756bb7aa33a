package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// collectVariables collects the -e variables that the playbook's actions read, and reports missing ones. It removes the
// collected variables from the host variables, so that they are not flagged as unknown.
func (p *Plan) collectVariables() {
	p.given = map[string]string{}
	for _, v := range playbookinfo.Variables(p.options.Playbook, p.options.Registry) {
		p.collectVariable(v)
	}
	p.collectCostConsent()
	p.collectOverrides()
}

func (p *Plan) collectVariable(v runner.Variable) {
	o := p.options
	value, given := o.Inventory.TakeExtra(v.Name, o.Problems)
	switch {
	case value != "":
		p.given[v.Name] = value
	case given:
		o.Problems.Add(config.Pos{File: "-e"}, v.Name, "is empty: set it to %s", v.What)
	case p.needsConsent(v) && !v.Optional:
		p.pendingConsent = v.Name
	case v.Required && !o.ListOnly:
		o.Problems.Add(config.Pos{File: "-e"}, v.Name, "is missing: pass -e %s=NAME, where NAME is %s", v.Name, v.What)
	}
	if v.Survives {
		p.survivor = value
	}
	if v.Avoids {
		p.avoidedHost = value
	}
	if v.Source {
		p.source = value
	}
	if v.Departs {
		p.removedHost = value
		if value != "" && (o.Limit != "" || o.Local) {
			o.Problems.Add(config.Pos{File: "-e"}, v.Name, "removes a host from the cluster, so all other hosts must take "+
				"part: run the playbook without --limit and --local")
		}
	}
}

func (p *Plan) needsConsent(v runner.Variable) bool {
	return v.Consent && !p.options.Check && !p.options.ListOnly && p.given[v.Name] == "" && p.given[v.Unless] == "" &&
		(v.When == "" || p.given[v.When] != "")
}

// Unagreed returns the name of the consent variable if the run must not start before the operator confirms it, and ""
// otherwise.
func (p *Plan) Unagreed() string {
	if p.given[p.pendingConsent] != "" {
		return ""
	}
	return p.pendingConsent
}

// ConsentPrompt returns what an operator at a terminal has to type before the run starts, such as "the name of the
// cluster", and the clusters that this concerns. It returns "" if there is nothing to confirm. Unlike Unagreed, it
// includes an optional consent.
func (p *Plan) ConsentPrompt() (what string, clusters []string) {
	v, hosts := p.findOpenConsent()
	clusters = p.consentingClusters(hosts)
	if v.Optional && v.Valid == nil && len(clusters) > 1 {
		return "the names of all these clusters, joined by commas", clusters
	}
	return v.What, clusters
}

// findOpenConsent returns the consent that the operator has not given yet, and the hosts of the action that takes it.
func (p *Plan) findOpenConsent() (runner.Variable, []string) {
	for entry, hosts := range p.roleEntries() {
		action, _ := findAction(p.options.Registry, entry)
		for _, v := range action.Takes {
			if p.needsConsent(v) && (p.pendingConsent == "" || !v.Optional) {
				return v, hosts
			}
		}
	}
	if p.pendingConsent != "" { // tags have left out its action
		v := runner.Consent()
		v.Name = p.pendingConsent
		return v, p.Hosts
	}
	return runner.Variable{}, nil
}

// Agree records the operator's consent. It returns an error if the value is not valid consent.
func (p *Plan) Agree(value string) error {
	v, _ := p.findOpenConsent()
	p.given[cmp.Or(v.Name, p.pendingConsent)] = value
	p.validateVariables()
	return p.options.Problems.Err()
}

// consentingClusters returns the clusters that an action on these hosts changes.
func (p *Plan) consentingClusters(hosts []string) []string {
	if cluster := p.Cluster(p.removedHost); cluster != "" { // a removal runs everywhere, but changes one cluster
		return []string{cluster}
	}
	return p.clustersOf(hosts)
}

// validateOptionalConsent returns an error unless the value names each cluster that an action changes.
func (p *Plan) validateOptionalConsent(value string, hosts []string) error {
	clusters, named := p.consentingClusters(hosts), strings.Split(strings.ReplaceAll(value, " ", ""), ",")
	switch {
	case !slices.ContainsFunc(clusters, func(cluster string) bool { return !slices.Contains(named, cluster) }):
		return nil
	case len(clusters) == 1:
		return fmt.Errorf("%q is not the name of the cluster, which is %s", value, clusters[0])
	}
	return fmt.Errorf("%q does not name all clusters of the run, which are %s", value, strings.Join(clusters, ","))
}

// validateVariables reports whether the -e variables of each action are valid for every host that runs the action. A
// problem shared by several hosts is reported once.
func (p *Plan) validateVariables() bool {
	reported := map[string]bool{}
	for entry, hosts := range p.roleEntries() {
		action, _ := findAction(p.options.Registry, entry)
		for _, v := range action.Takes {
			value, given := p.given[v.Name]
			if !given {
				continue
			}
			suits, wrong := p.validateValue(v, value, entry, hosts)
			for _, text := range wrong {
				if !reported[text] {
					reported[text] = true
					p.options.Problems.Add(config.Pos{File: "-e"}, v.Name, "%s%s", text, p.selectClusterHint(suits))
				}
			}
		}
	}
	return len(reported) == 0
}

// validateValue returns the hosts for which a variable's value is valid, and the sorted errors of the others.
func (p *Plan) validateValue(
	v runner.Variable, value string, entry playbooks.RoleEntry, hosts []string,
) (suits, wrong []string) {
	if v.Valid == nil {
		// Where several clusters are one too many, validateOneCluster says so.
		if !v.Optional || len(p.clustersOf(hosts)) > 1 && p.entryHasScope(entry, runner.OneCluster) {
			return hosts, nil
		}
		if err := p.validateOptionalConsent(value, hosts); err != nil {
			return nil, []string{err.Error()}
		}
		return hosts, nil
	}
	for _, host := range hosts {
		if err := v.Valid(p.fleet.roleView(p.fleet.byName[host], entry.Role), value); err != nil {
			wrong = append(wrong, err.Error())
		} else {
			suits = append(suits, host)
		}
	}
	slices.Sort(wrong)
	return suits, slices.Compact(wrong)
}

// selectClusterHint suggests a --limit when a value is valid for some of the run's clusters only.
func (p *Plan) selectClusterHint(suits []string) string {
	if len(suits) == 0 {
		return ""
	}
	return ": the run has several clusters, so select one: -l " + p.formatLimit(p.clustersOf(suits)...)
}

// validateActions reports unmet requirements of the playbook's actions.
func (p *Plan) validateActions() {
	together := false
	for entry, hosts := range p.roleEntries() {
		together = together || p.entryHasScope(entry, runner.AllHosts)
		if p.entryHasScope(entry, platform.SharedMachines) {
			p.validateShared(entry.Role, entry.Action, hosts)
		}
		if action, _ := findAction(p.options.Registry, entry); action.Needs == nil {
			continue
		}
		for _, host := range hosts {
			m := p.fleet.byName[host]
			own, _ := runner.ActionOf(p.fleet.extendedRole(m, entry.Role), entry.Action)
			own.Needs(p.fleet.roleView(m, entry.Role))
		}
	}
	for flag, wrong := range map[string]bool{"--limit": together && p.splitsCluster(), "--local": together &&
		p.options.Local} {
		if wrong {
			p.options.Problems.Add(config.Pos{File: flag}, "", "all hosts of a cluster take part in this playbook: run it on "+
				"all of them from one machine, without %s%s", flag,
				map[string]string{"--limit": ", or with a pattern that has the whole cluster"}[flag])
		}
	}
}

// splitsCluster reports whether --limit excludes hosts of a cluster that is in the run.
func (p *Plan) splitsCluster() bool {
	if p.options.Limit == "" {
		return false
	}
	var whole []string
	for _, m := range p.fleet.members {
		if slices.ContainsFunc(p.Hosts, func(host string) bool {
			return p.Cluster(host) == m.cluster &&
				!p.isInvited(host)
		}) {
			whole = append(whole, m.host.Name)
		}
	}
	return slices.ContainsFunc(p.selectPlays(whole), func(planned PlannedPlay) bool {
		return slices.ContainsFunc(p.prunePlay(planned).Hosts, func(host string) bool { return len(p.rolesOf[host]) == 0 })
	})
}

// noteUnreachable records that a host is unreachable without failing the run. It is for hosts that may well be down: a
// host that is being removed, or a host in the lost site during a failover.
func (r *run) noteUnreachable(host string, failure *runner.Failure) {
	r.mu.Lock()
	r.gone = append(r.gone, host)
	r.mu.Unlock()
	verb := "stop"
	if r.plan.hasScope(platform.Lifecycle) {
		verb = "start"
	}
	r.emitEvent(runner.Event{
		Event: runner.EventNote, Host: host,
		Why: "is unreachable (" + failure.Error() + "): this run does not " + verb + " its services",
	})
}

// canSkipHost reports whether the run continues without a host.
func (r *run) canSkipHost(host string) bool { return slices.Contains(r.gone, host) }

// excludedPeers returns the pgrun-managed hosts of m's cluster that --limit excludes from the run. With --local it
// returns nil.
func (p *Plan) excludedPeers(m *member) []string {
	if p.options.Limit == "" || p.options.Local {
		return nil
	}
	var out []string
	for _, peer := range p.fleet.clusters[m.cluster][""] {
		if len(p.rolesOf[peer.Name]) == 0 && p.isInKnownGroup(peer.Name) {
			out = append(out, peer.Name)
		}
	}
	return out
}

// refuseUnagreed stops a program that has neither asked for a consent nor been given one.
func refuseUnagreed(name string, plan *Plan, operator Operator) Summary {
	refusal := runner.Refusing("%s needs a consent", plan.options.Playbook.Path).
		Next("set the extra variable %s to the name of the cluster, or call Plan.Agree", name)
	if operator.Report != nil {
		operator.Report(runner.Event{Event: runner.EventHost, State: runner.Failed, Failure: failureOf(refusal)})
	}
	return Summary{Kinds: map[advice.Kind]bool{advice.KindRefused: true}}
}
