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
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Listing controls how a cloud source finds its hosts.
type Listing int

const (
	// Ask queries the cloud, and falls back to the cached answer with a warning if it does not respond. An instance that
	// is no longer listed is kept until the cloud reports it as terminated.
	Ask Listing = iota
	// Offline makes no requests, and yields the hosts of the cached answer, if there is one.
	Offline
	// Unlisted makes no requests and yields only Options.Placeholders. All group_vars and host_vars are read; see Unused.
	Unlisted
	// Current yields what the cloud lists now, as Ansible does. The cache is neither read nor updated.
	Current
)

// Source is where groups and hosts come from: a YAML or INI file, a script, a list of hosts, or an aws_ec2 file.
type Source interface {
	// Read adds any problems to p, and records the positions of the returned nodes in files.
	Read(ctx context.Context, listing Listing, files *config.Files, p *config.Problems) Yield
}

// Yield is the result of reading a source.
type Yield struct {
	Groups   *yaml.Node // in the form of a YAML inventory; nil if the source failed
	Dynamic  bool       // the hosts come from a cloud
	Stale    bool       // some hosts come from the cache, because the cloud did not respond
	Regions  []string   // regions that the source covers
	Login    Login
	Machines map[string]Machine // by host name

	needed []*yaml.Node // the names of groups that an earlier source must have defined
}

// Machine holds the cloud's information about a host.
type Machine struct {
	Instance Instance
	Facts    *yaml.Node // variables that are shown, but that no role reads
	Defaults *yaml.Node // variables with the lowest precedence; Ansible does not have these
	Tags     string     // the tags that determine its groups, for messages

	isRemembered bool // only another host knows of it, because its region cannot be listed
}

// yamlSource is the source for a YAML inventory.
type yamlSource struct{ root *yaml.Node }

func (w yamlSource) Read(context.Context, Listing, *config.Files, *config.Problems) Yield {
	return Yield{Groups: w.root}
}

// Dynamic reports whether hosts come from a cloud, even if there are none yet.
func (i *Inventory) Dynamic() bool { return i.dynamic }

// Stale reports whether some hosts come from the cache, because a cloud did not respond.
func (i *Inventory) Stale() bool { return i.stale }

// Lookup returns Options.Lookup.
func (i *Inventory) Lookup() Lookup { return i.lookup }

// Regions returns the regions of the aws_ec2 files, in order. A file without a "regions" option contributes all regions
// that EC2 returned. In Unlisted mode, EC2 is not queried and such a file contributes none.
func (i *Inventory) Regions() []string { return slices.Clone(i.regions) }

// readSources reads all sources concurrently, and adds their results in order.
func (l *loader) readSources(ctx context.Context, listing Listing) {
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
			l.inv.regions = lists.AppendNew(l.inv.regions, region)
		}
		if y.Groups == nil {
			l.markBroken()
			continue
		}
		l.addYield(y)
	}
	if gaps := l.inv.lookup.Gaps(); len(gaps) > 0 && len(l.inv.hosts) == 0 {
		l.problems.Add(config.Pos{}, "", "the inventory has no hosts while EC2 is unavailable in %s: run this on a machine "+
			"that has a cached answer, or list the hosts in a file", gaps[0].Region)
		l.markBroken()
	}
	l.inv.unlisted = l.inv.dynamic && listing == Unlisted
}

// addYield adds the groups and hosts that an inventory source returned. Variables set by the source override the facts
// of a cloud instance.
func (l *loader) addYield(y Yield) {
	before := map[string]int{}
	for name := range y.Machines {
		if h := l.inv.hosts[name]; h != nil {
			before[name] = len(h.own)
		}
	}
	l.prepareYield(y)
	l.readRoot(y.Groups)
	for name, m := range y.Machines {
		neverRender(m.Facts)
		neverRender(m.Defaults)
		h := l.inv.hosts[name]
		switch {
		case h == nil: // a limit was exceeded
		case h.Instance == nil:
			h.Instance, h.machine = &m.Instance, m
			if m.Facts != nil {
				h.own = slices.Insert(h.own, before[name], layer{"instance " + m.Instance.ID, m.Facts})
			}
		case h.Instance.ID != m.Instance.ID:
			l.problems.Add(h.pos, "", "%s", duplicateNameMessage(name, *h.Instance, m.Instance))
			l.markBroken()
		}
	}
}

// prepareYield checks that every group to which an inventory source refers exists. If the source is a cloud, it also
// marks the source's values as !unsafe.
func (l *loader) prepareYield(y Yield) {
	if y.Dynamic {
		neverRender(y.Groups)
	}
	for _, name := range y.needed {
		if l.inv.byName[name.Value] == nil {
			l.addFatal(name, "", "no section defines the group %q: correct the name, or add a line [%[1]s]", name.Value)
		}
	}
}

// forgetReused removes an address from each instance's list of former addresses if the address is in use again.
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

// useStores resolves !ssm and !secretsmanager through AWS. The client is set up on first use, which is after all files
// are read.
func (i *Inventory) useStores() {
	stores := &aws.Stores{Defaults: func() aws.Defaults {
		return aws.Defaults{
			Options: aws.Options{Profile: i.login.Profile, RoleARN: i.login.RoleARN, Outages: i.outages},
			Regions: i.regions, OnInstance: i.local,
		}
	}}
	i.Files.UseStores(func(ctx context.Context, tag, name string) (string, error) {
		if i.unlisted { // in this mode only certificates are fetched, and their values are not used
			return name, nil
		}
		if tag == yamlnode.TagSSM {
			return stores.Parameter(ctx, name)
		}
		return stores.Secret(ctx, name)
	})
}

// Login selects the AWS credentials. The zero value takes them from the environment.
type Login struct{ Profile, RoleARN string }

// Login returns the AWS login settings of the first aws_ec2 file that has any.
func (i *Inventory) Login() Login { return i.login }
