package failover

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// FindPinnedEtcd reports a replica whose Patroni would lose etcd together with the leader's host.
func FindPinnedEtcd(ctx context.Context, o *runner.Observer, leader string) []runner.Finding {
	members := o.Group("etcd")
	i := slices.IndexFunc(members, func(p runner.Peer) bool { return p.Name == leader })
	if i < 0 || len(members) == 1 || leader == o.Host.Name || !isPinnedTo(ctx, o, members[i]) {
		return nil
	}
	f := runner.Finding{
		Code: fault.FailoverImpossible, Object: o.Host.Name, Layer: runner.LayerReplication, Kind: runner.FaultCause,
		Stops: runner.Failover, Harm: o.Host.Name + " would lose etcd together with " + leader,
	}
	cure := advice.Run("site.yml").Say("; then ").RunOn(o.Host.Name, "sudo systemctl restart patroni")
	return []runner.Finding{f.Cure("Patroni on "+o.Host.Name+" uses etcd only on the leader "+leader, cure).
		Explain("With etcd3.use_proxies in %s, Patroni does not look for the other members.", conf.Path)}
}

// isPinnedTo is false without use_proxies, since Patroni then uses every member that etcd lists.
func isPinnedTo(ctx context.Context, r modules.Reader, host runner.Peer) bool {
	text, _ := r.ReadFile(ctx, conf.Path, 0) // a missing or invalid file is a fault of its own
	if !bytes.Contains(text, []byte("use_proxies")) {
		return false
	}
	var proxies struct {
		Etcd struct {
			Use string `yaml:"use_proxies"`
		} `yaml:"etcd3"`
	}
	if err := yaml.Unmarshal(text, &proxies); err != nil {
		return false
	}
	own, _ := conf.Read(ctx, r)
	isElsewhere := func(endpoint string) bool {
		name, _, err := net.SplitHostPort(endpoint[strings.LastIndex(endpoint, "/")+1:])
		if err != nil {
			name = endpoint
		}
		return name != host.Address.String() && name != host.Name
	}
	return rest.On(proxies.Etcd.Use) && len(own.Etcd.Hosts) > 0 && !slices.ContainsFunc(own.Etcd.Hosts, isElsewhere)
}
