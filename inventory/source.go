package inventory

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
)

// Listing says how a source that asks a cloud finds its hosts.
type Listing int

const (
	// Ask asks the cloud, and takes the last answer, with a warning, if none comes. An instance that is
	// no longer listed stays until the cloud says that it has ended.
	Ask Listing = iota
	// Offline contacts nobody, and yields the hosts of the last answer, if there is one.
	Offline
	// Unlisted contacts nobody and yields no hosts. All group_vars and host_vars are read; see Unused.
	Unlisted
	// Current yields what the cloud lists now, as Ansible does. The last answer is neither read nor replaced.
	Current
)

// Source is where groups and hosts come from: a YAML or INI file, a script, a list of hosts, or an aws_ec2 file.
type Source interface {
	// Read reports what is wrong to p. The places of the nodes that it yields are known to files.
	Read(ctx context.Context, listing Listing, files *config.Files, p *config.Problems) Yield
}

// Yield is what a source has found.
type Yield struct {
	Groups   *yaml.Node // as in a YAML inventory; nil: the source has failed
	Dynamic  bool       // the hosts come from a cloud
	Stale    bool       // some are from an earlier answer, since the cloud gave none
	Regions  []string   // that the source covers
	Login    Login
	Machines map[string]Machine // by the names of their hosts

	needed []*yaml.Node // the names of groups that an earlier source must have defined
}

// Machine is what a cloud says of a host.
type Machine struct {
	Instance Instance
	Facts    *yaml.Node // variables that are shown, but that no role reads
	Defaults *yaml.Node // variables below all others, which Ansible does not have
	Tags     string     // those that decide its groups, for messages
}

// written is the source of a YAML inventory.
type written struct{ root *yaml.Node }

func (w written) Read(context.Context, Listing, *config.Files, *config.Problems) Yield {
	return Yield{Groups: w.root}
}

// Dynamic reports whether hosts come from a cloud, also if there are none yet.
func (i *Inventory) Dynamic() bool { return i.dynamic }

// Stale reports whether a cloud gave no answer, so that hosts are those of an earlier one.
func (i *Inventory) Stale() bool { return i.stale }

// Regions returns those of the aws_ec2 files, in their order. For a file that names none they are all that EC2
// has named, and none with Unlisted.
func (i *Inventory) Regions() []string { return slices.Clone(i.regions) }

// read asks all sources at once, and takes what they yield in their order.
func (l *loader) read(ctx context.Context, listing Listing) {
	yields := make([]Yield, len(l.sources))
	var wg sync.WaitGroup
	for at, source := range l.sources {
		wg.Go(func() { yields[at] = source.Read(ctx, listing, l.inv.Files, l.problems) })
	}
	wg.Wait()
	for _, y := range yields {
		l.inv.dynamic, l.inv.stale = l.inv.dynamic || y.Dynamic, l.inv.stale || y.Stale
		l.inv.login = cmp.Or(l.inv.login, y.Login)
		for _, region := range y.Regions {
			if !slices.Contains(l.inv.regions, region) {
				l.inv.regions = append(l.inv.regions, region)
			}
		}
		if y.Groups == nil {
			l.broken()
			continue
		}
		l.take(y)
	}
	l.inv.unlisted = l.inv.dynamic && listing == Unlisted
}

// take adds the groups and hosts of a source. A machine's facts are below the variables that the source sets.
func (l *loader) take(y Yield) {
	before := map[string]int{}
	for name := range y.Machines {
		if h := l.inv.hosts[name]; h != nil {
			before[name] = len(h.own)
		}
	}
	l.admit(y)
	l.root(y.Groups)
	for name, m := range y.Machines {
		neverRender(m.Facts)
		neverRender(m.Defaults)
		h := l.inv.hosts[name]
		switch {
		case h == nil: // past a limit
		case h.Instance == nil:
			h.Instance, h.machine = &m.Instance, m
			if m.Facts != nil {
				h.own = slices.Insert(h.own, before[name], layer{"instance " + m.Instance.ID, m.Facts})
			}
		case h.Instance.ID != m.Instance.ID:
			l.problems.Add(h.pos, "", "%s", namesakes(name, *h.Instance, m.Instance))
			l.broken()
		}
	}
}

// admit prepares the groups of a source for being read.
func (l *loader) admit(y Yield) {
	if y.Dynamic {
		neverRender(y.Groups)
	}
	for _, name := range y.needed {
		if l.inv.byName[name.Value] == nil {
			l.lost(name, "", "no section defines the group %q: correct the name, or add a line [%[1]s]", name.Value)
		}
	}
}

// forgetReused takes the addresses that hosts have now out of the former ones.
func (i *Inventory) forgetReused() {
	if !i.dynamic {
		return
	}
	present := map[netip.Addr]bool{}
	for _, h := range i.Hosts {
		present[i.ClusterAddress(h, &config.Problems{})] = true
	}
	for _, h := range i.Hosts {
		if h.Instance != nil {
			h.Instance.Former = slices.DeleteFunc(h.Instance.Former, func(a netip.Addr) bool { return present[a] })
		}
	}
}

// useStores has AWS answer for !ssm and !secretsmanager. It begins when the first of them is needed, so
// after all files are read.
func (i *Inventory) useStores() {
	stores := &aws.Stores{Defaults: func() aws.Defaults {
		return aws.Defaults{
			Options: aws.Options{Profile: i.login.Profile, RoleARN: i.login.RoleARN}, Regions: i.regions, OnInstance: i.local,
		}
	}}
	i.Files.UseStores(func(ctx context.Context, tag, name string) (string, error) {
		if i.unlisted { // only a certificate is asked for then, and nobody looks at it
			return name, nil
		}
		if tag == config.TagSSM {
			return stores.Parameter(ctx, name)
		}
		return stores.Secret(ctx, name)
	})
}

// Login says as whom AWS is asked. The zero value is as the environment says.
type Login struct{ Profile, RoleARN string }

// Login returns that of the first aws_ec2 file that has one.
func (i *Inventory) Login() Login { return i.login }
