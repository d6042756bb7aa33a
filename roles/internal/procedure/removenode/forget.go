package removenode

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// runForget deletes the departing host's member key from etcd, once that host is stopped or lost.
func (r Removal) runForget(ctx context.Context, t *runner.Target) error {
	if !isRemaining(t.Observer) {
		return nil
	}
	keys, err := r.Keys(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	departing := member.Named(removevars.Departing(t.Observer), member.SortedNames(keys))
	noHost, err := r.waitForExpiry(ctx, t, departing)
	if err != nil {
		return err
	}
	leader, err := r.awaitOtherLeader(ctx, t, departing)
	if err != nil || leader != t.Host.Name {
		return err
	}
	// Leave the host's slot for Patroni to drop. Patroni 3 does so immediately. Patroni 4 waits for member_slots_ttl (30
	// minutes), and would recreate a slot that was dropped earlier.
	if noHost == "" {
		err = t.Ensure(ctx, r.dropKey(t, departing, "its Patroni is stopped"))
	} else {
		err = r.dropBogusKey(ctx, t, departing, noHost)
	}
	if err == nil {
		warnOfInventory(t, departing)
	}
	return err
}

// warnOfInventory warns that the departing host is still in the inventory, and explains what the next run would do.
func warnOfInventory(t *runner.Target, departing string) {
	for _, p := range t.Peers() {
		if p.Name != departing || t.Check || t.Tagged && !p.In("postgres") || !p.In("postgres") && !p.In("etcd") {
			continue
		}
		if t.Tagged {
			t.Warn("%s has left Patroni but is still in the inventory. Take it out of the group postgres", departing)
			return
		}
		next := "site.yml would add it again"
		if known, ok := api.PublishedBy(p); ok {
			next = fmt.Sprintf("site.yml refuses, since the host's etcd data belongs to a removed member. To add the host "+
				"again, move away %s on that host and run site.yml", known.DataDir)
		}
		t.Warn("%s has left the cluster but is still in the inventory. Take it out, and run `pgrun site.yml`. Until "+
			"then %s", departing, next)
	}
}

// awaitOtherLeader waits until one of the remaining hosts is the leader.
func (r Removal) awaitOtherLeader(ctx context.Context, t *runner.Target, departing string) (leader string, err error) {
	const step = "another member is the leader"
	if wouldYield(t) && r.observeCluster(ctx, t.Observer).Leader() == departing {
		t.Skip(ctx, step, naming.Shown(departing)+" would hand over first")
		return departing, nil
	}
	err = t.Ensure(ctx, r.Kit(t).UntilCluster(step,
		func(ctx context.Context, _ modules.Reader) (string, error) {
			d := r.observeCluster(ctx, t.Observer)
			leader = d.Leader()
			switch {
			case leader == "" || leader == departing:
				return "a failover is under way", nil
			case !d.Snapshot.Nodes[leader].HoldsLock():
				return leader + " is not up as the leader yet", nil
			}
			return "", nil
		}))
	return leader, err
}

// waitForExpiry waits until the departing member's key in etcd has expired, and refuses if that member's Patroni is
// still running. If the key is renewed but its host does not seem to exist, noHost holds the evidence.
//
// Bounded: a key expires after ttl.
func (r Removal) waitForExpiry(ctx context.Context, t *runner.Target, departing string) (noHost string, err error) {
	lives := time.Duration(r.Timing.TTL)*time.Second + 10*time.Second
	for end := time.Now().Add(lives); ; {
		keys, err := r.Keys(ctx, t.Get, t.View)
		if err != nil {
			return "", err
		}
		key, there := keys[departing]
		switch {
		case !there || key.Lease == 0:
			return "", nil
		case t.Check:
			t.Skip(ctx, "the key of "+naming.Shown(departing)+" in etcd", "would wait until it expires")
			return "", nil
		case time.Now().After(end):
			if noHost := r.noHostBehind(ctx, t, departing, key); noHost != "" {
				return noHost, nil
			}
			return "", stillRuns(departing, key)
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

func stillRuns(departing string, key member.Key) error {
	return runner.Refusing("Patroni runs on %s and renews its key in etcd (%s, %s), but this run cannot stop it there",
		naming.Shown(departing), naming.Shown(key.Role), naming.Shown(key.State)).
		Next("if the host can be reached, add it back to the inventory and run this again").
		Next("or log in to the host, and run `sudo systemctl disable --now patroni etcd`").
		Next("or, if it cannot be reached, switch it off")
}

// dropKey deletes the key of a member whose Patroni was stopped, or a key without a lease.
func (r Removal) dropKey(t *runner.Target, name, why string) modules.Module {
	return modules.Func{Name: "key of " + naming.Shown(name) + " in etcd",
		Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			keys, err := r.Keys(ctx, reader.Get, t.View)
			if err != nil {
				return nil, err
			}
			if _, there := keys[name]; !there {
				return nil, nil
			}
			return &modules.Change{Summary: why,
				Label: modules.VerbRemove.Of("the key of " + naming.Shown(name) + " in etcd").Because(why),
				Apply: func(ctx context.Context, h modules.Host) error {
					return api.Of(t.View, h.Send).Delete(ctx, []byte(r.Prefix(t.View)+"members/"+name))
				}}, nil
		}}
}

// noHostBehind checks whether a member key that keeps being renewed is bogus. It returns the evidence that no such host
// exists, or "" if the host responds. Anyone who can reach etcd can write a member key with any name and address, and
// such a key would block every run.
func (r Removal) noHostBehind(ctx context.Context, t *runner.Target, departing string, key member.Key) string {
	ip, why := hostOf(t.View, departing, key.API)
	if why != "" {
		return why
	}
	// Do not use the key's URL itself: this request comes from inside the network, and the key's author could point it
	// anywhere.
	at := r.Address(t.View, ip)
	node, err := rest.API{Member: departing, Address: at}.Node(ctx, t)
	if err != nil {
		return "no Patroni responds at " + at.String()
	}
	if node.Patroni.Scope != t.Cluster {
		return "no Patroni of this cluster responds at " + at.String()
	}
	if is := node.Patroni.Name; is != "" && is != departing { // older versions do not report their name
		return fmt.Sprintf("at %s, the Patroni of %s responds instead", at, naming.Shown(is))
	}
	return ""
}

// hostOf returns the address of the host that a member's key belongs to. If the key's API URL names no usable host, the
// second result gives the reason.
func hostOf(v *runner.View, departing, api string) (ip netip.Addr, why string) {
	for _, p := range v.Peers() {
		if p.Name == departing {
			return p.Address, ""
		}
	}
	if ip, why = member.HostIn(api); why != "" {
		return ip, why
	}
	if i := slices.IndexFunc(v.Peers(), func(p runner.Peer) bool { return p.Address == ip }); i >= 0 {
		return ip, fmt.Sprintf("its key has the address of %s, a member with another name", v.Peers()[i].Name)
	}
	return ip, ""
}

// dropBogusKey deletes a member key for which no host responds, and then checks that the key does not reappear. The key
// would reappear within one HA loop if it belonged to a running Patroni that pgrun cannot reach.
//
// Bounded: it watches a key for a fixed time.
func (r Removal) dropBogusKey(ctx context.Context, t *runner.Target, departing, noHost string) error {
	if err := t.Ensure(ctx, r.dropKey(t, departing, noHost)); err != nil || t.Check {
		return err
	}
	for end := time.Now().Add(r.Timing.Loops(1) + 5*time.Second); time.Now().Before(end); {
		keys, err := r.Keys(ctx, t.Get, t.View)
		if err != nil {
			return err
		}
		if key, back := keys[departing]; back {
			return runner.Refusing("%s, but the member's key reappeared in etcd after it was deleted: %w",
				noHost, stillRuns(departing, key))
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	t.Warn("the key of %s in etcd was renewed, but no host responded for it (%s), so pgrun deleted the key. Find out "+
		"who wrote it, since anyone who can reach etcd can write a member key", naming.Shown(departing), noHost)
	return nil
}
