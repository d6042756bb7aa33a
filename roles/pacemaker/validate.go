package pacemaker

import (
	"maps"
	"regexp"
	"slices"

	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// fewest is how many balancers have a majority when one is lost.
const fewest = 3

const shortest = 16 // bytes of the secret

var (
	agentName  = regexp.MustCompile(`^fence_[a-z0-9_]+$`)
	optionName = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)
	// programOption matches options that name a program, which root would run on every balancer.
	programOption = regexp.MustCompile(`[_-](path|script)$|sudo|^ssh[_-]options$`)
)

// mostMembers is Corosync's PROCESSOR_COUNT_MAX.
const mostMembers = 384

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	r.wanted(v).ValidateInterface(v)
	if !r.Wanted(v) {
		return
	}
	if _, both := runner.Published[virtual.Told](v.Host, virtual.Keepalived().Role); both {
		v.Problem("virtual_ips", "keepalived.virtual_ips has addresses of %s too, and only one of both can move them: leave out the section keepalived, or this one", v.Host.Name)
		return
	}
	if n := v.Size("balancers"); n > mostMembers {
		v.Problem("virtual_ips", "%d balancers are more than Corosync takes: %d at most", n, mostMembers)
		return
	}
	r.wanted(v).Validate(v)
	virtual.WarnOnEC2(v)
	if n := len(v.Group("balancers")); n < fewest {
		v.Problem("virtual_ips", "%d balancers are too few, since no majority is left when one fails: have %d or more, or choose keepalived, which needs two", n, fewest)
	}
	r.validateOthers(v)
	if !r.Secret.IsSet() {
		v.Problem("secret", "is missing: the balancers could not tell each other from strangers. Make one with `openssl rand -base64 24`, and say where it is: secret: !file secrets/pacemaker")
	}
	r.validateFencing(v)
}

// ValidateSecrets reports a secret that can be guessed.
func (r *Role) ValidateSecrets(v *runner.View) {
	if n := len(r.Secret.Reveal()); r.Wanted(v) && n > 0 && n < shortest {
		v.Problem("secret", "has %d bytes and needs at least %d: make one with `openssl rand -base64 24`", n, shortest)
	}
}

func (r *Role) validateFencing(v *runner.View) {
	f := r.Fencing
	switch {
	case f.Agent == "" && !r.AcceptSplitBrain:
		v.Problem("fencing", "is missing: without it a balancer that hangs can come back and have the addresses beside another. Say how to switch %s off, "+
			"like {agent: fence_redfish, options: {ip: 10.0.9.21, username: pgrun}, secrets: {password: !file secrets/board}}, or accept that: i_accept_split_brain: true", v.Host.Name)
	case f.Agent != "" && r.AcceptSplitBrain:
		v.Problem("i_accept_split_brain", "is true, and there is a device for fencing: leave one of them out, on all balancers")
	case f.Agent != "" && !agentName.MatchString(f.Agent):
		v.Problem("fencing.agent", "%q is no fence agent: their names are like fence_redfish", f.Agent)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		f.validateOption(v, "fencing.options", name)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Secrets)) {
		if _, twice := f.Options[name]; twice {
			v.Problem("fencing.secrets", "%q is below options too: leave it in one place", name)
		}
		f.validateOption(v, "fencing.secrets", name)
	}
}

func (f Fencing) validateOption(v *runner.View, list, name string) {
	switch {
	case !optionName.MatchString(name):
		v.Problem(list, "%q is not the name of an option: `pcs stonith describe %s` lists them", name, f.Agent)
	case programOption.MatchString(name) && name != "api_path": // a part of a URL
		v.Problem(list, "%s can name a program, which root would run on every balancer: leave it out", name)
	}
}

// validateOthers compares with the balancers before this one.
func (r *Role) validateOthers(v *runner.View) {
	for _, p := range v.Group("balancers") {
		if p.Name == v.Host.Name {
			return
		}
		if other, has := virtual.Of(p); has && other.Interface != r.Interface {
			v.Problem("interface", "is %q, and %q on %s: the balancers have the same, or none is named", r.Interface, other.Interface, p.Name)
		}
		if other, has := virtual.Of(p); has && other.Fenced != (r.Fencing.Agent != "") {
			v.Problem("fencing", "only one of %s and %s can be switched off: say how for all balancers, or for none", p.Name, v.Host.Name)
		}
		if id(p) == id(v.Host) {
			v.Problem("virtual_ips", "the addresses of %s and %s have the same last two bytes, by which the members know each other: give one of them another address", p.Name, v.Host.Name)
		}
	}
}
