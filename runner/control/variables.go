package control

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// takeGiven collects the variables of -e that actions of the playbook read, and
// reports those that are missing. It removes them from the hosts, where they
// would be reported as unknown.
func (p *Plan) takeGiven() {
	o := p.options
	p.given = map[string]string{}
	seen := map[string]bool{}
	for _, play := range o.Playbook.Plays {
		for _, entry := range play.Roles {
			action, _ := findAction(o.Registry, entry)
			for _, v := range action.Takes {
				if !seen[v.Name] && (v.Required || v.Consent || slices.Contains(entry.With, v.Name)) {
					seen[v.Name] = true
					p.take(v)
				}
			}
		}
	}
}

func (p *Plan) take(v runner.Variable) {
	o := p.options
	value, given := o.Inventory.TakeExtra(v.Name, o.Problems)
	switch {
	case value != "":
		p.given[v.Name] = value
	case given:
		o.Problems.Add(config.Pos{File: "-e"}, v.Name, "is empty: write %s", v.What)
	case p.needsConsent(v):
		p.unagreed = v.Name
	case v.Required && !o.ListOnly:
		o.Problems.Add(config.Pos{File: "-e"}, v.Name, "is missing: write -e %s=NAME with %s", v.Name, v.What)
	}
	if v.Survives {
		p.survivor = value
	}
	if v.Departs {
		p.departs = value
		if value != "" && (o.Limit != "" || o.Local) {
			o.Problems.Add(config.Pos{File: "-e"}, v.Name, "removes a host from the cluster, and the other hosts take part in that: leave out --limit and --local")
		}
	}
}

func (p *Plan) needsConsent(v runner.Variable) bool {
	return v.Consent && !p.options.Check && !p.options.ListOnly && p.given[v.Unless] == ""
}

// Unagreed returns the variable by which the operator has yet to consent, "" for none.
func (p *Plan) Unagreed() string { return p.unagreed }

// Agree takes the operator's consent. The error says why it is none.
func (p *Plan) Agree(value string) error {
	p.given[p.unagreed] = value
	p.validateGiven()
	return p.options.Problems.Err()
}

// validateGiven lets the actions check their variables, for every host of their
// plays. A problem that several hosts have is reported once. It returns whether there is none.
func (p *Plan) validateGiven() bool {
	told := map[string]bool{}
	for entry, hosts := range p.entries() {
		action, _ := findAction(p.options.Registry, entry)
		for _, v := range action.Takes {
			value, given := p.given[v.Name]
			if !given || v.Valid == nil {
				continue
			}
			var suits []string
			wrong := map[string]error{}
			for _, host := range hosts {
				if err := v.Valid(p.fleet.view(p.fleet.byName[host], entry.Role), value); err != nil {
					wrong[err.Error()] = err
				} else {
					suits = append(suits, host)
				}
			}
			for _, text := range slices.Sorted(maps.Keys(wrong)) {
				if !told[text] {
					told[text] = true
					p.options.Problems.Add(config.Pos{File: "-e"}, v.Name, "%v%s", wrong[text], p.meant(suits))
				}
			}
		}
	}
	return len(told) == 0
}

// meant says how to choose the clusters of the hosts that a value suits. It names one of a
// cluster, and the run has others too.
func (p *Plan) meant(suits []string) string {
	if len(suits) == 0 {
		return ""
	}
	return ": the run has several clusters, so name the one that is meant: " + p.limitTo(p.clusters(suits)...)
}

// validateActions reports what the actions of the playbook lack.
func (p *Plan) validateActions() {
	together := false
	for entry, hosts := range p.entries() {
		together = together || p.demands(entry, runner.AllHosts)
		if p.demands(entry, runner.SharedMachines) {
			p.validateShared(entry.Role, entry.Action, hosts)
		}
		if action, _ := findAction(p.options.Registry, entry); action.Needs == nil {
			continue
		}
		for _, host := range hosts {
			m := p.fleet.byName[host]
			own, _ := runner.ActionOf(m.roles[entry.Role], entry.Action)
			own.Needs(p.fleet.view(m, entry.Role))
		}
	}
	for flag, wrong := range map[string]bool{"--limit": together && p.tears(), "--local": together && p.options.Local} {
		if wrong {
			p.options.Problems.Add(config.Pos{File: flag}, "", "all hosts of a cluster take part in this playbook: run it on all of them from one machine, without %s", flag)
		}
	}
}

// tears reports whether --limit leaves out hosts of a cluster that is in the run.
func (p *Plan) tears() bool {
	if p.options.Limit == "" {
		return false
	}
	var whole []string
	for _, m := range p.fleet.members {
		if slices.ContainsFunc(p.Hosts, func(host string) bool { return p.Cluster(host) == m.cluster && !p.isInvited(host) }) {
			whole = append(whole, m.host.Name)
		}
	}
	return slices.ContainsFunc(p.choose(whole), func(planned PlannedPlay) bool {
		return slices.ContainsFunc(p.wanted(planned).Hosts, func(host string) bool { return len(p.rolesOf[host]) == 0 })
	})
}

// departed notes that a host which is removed from the cluster, or taken over from, cannot be
// reached. That is no failure: it is often the reason for the run.
func (r *run) departed(host string, failure *runner.Failure) {
	r.mu.Lock()
	r.gone = append(r.gone, host)
	r.mu.Unlock()
	r.emit(runner.Event{
		Event: runner.EventNote, Host: host,
		Why: "cannot be reached (" + failure.Error + "): its services are not stopped by this run",
	})
}

// mayLack reports whether the run goes on without a host.
func (r *run) mayLack(host string) bool { return slices.Contains(r.gone, host) }

// leftOut returns the hosts of a host's cluster that --limit excludes from the
// run. With --local there are none, and hosts in no group of the roles do not count.
func (p *Plan) leftOut(m *member) []string {
	if p.options.Limit == "" || p.options.Local {
		return nil
	}
	var out []string
	for _, peer := range p.fleet.clusters[m.cluster][""] {
		if len(p.rolesOf[peer.Name]) == 0 && p.grouped(peer.Name) {
			out = append(out, peer.Name)
		}
	}
	return out
}
