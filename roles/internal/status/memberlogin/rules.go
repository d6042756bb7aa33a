package memberlogin

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// rule is a row of pg_hba_file_rules. Type is "" for a line that cannot be parsed.
type rule struct {
	Type, Address, Netmask, Method string
	Databases, Users               []string
}

// checkRules reports the first of the users that pg_hba.conf keeps out.
func (s state) checkRules(ctx context.Context, o *runner.Observer, users ...string) []runner.Finding {
	if len(s.Rules) == 0 || slices.ContainsFunc(s.Rules, func(r rule) bool { return r.Type == "" }) {
		return nil // the server does not load such a file, and keeps its former rules
	}
	for _, user := range users {
		rejected := s.listRejected(ctx, o, user)
		if len(rejected) == 0 {
			continue
		}
		f := newFault(user + "/pg_hba.conf")
		if user == pgusers.Replicator {
			f.Stops, f.Harm = runner.Failover, strings.Join(rejected, ", ")+" could not follow "+o.Host.Name
		}
		what := fmt.Sprintf("pg_hba.conf of %s rejects role %q from %s", o.Host.Name, user, strings.Join(rejected, ", "))
		return []runner.Finding{
			f.Cure(what, advice.Say("to write the file again, ").Run("site.yml")).Explain("%s", describeEffect(user)),
		}
	}
	return nil
}

func (s state) listRejected(ctx context.Context, o *runner.Observer, user string) (names []string) {
	for _, p := range o.Group("postgres") {
		if p.Name != o.Host.Name && !s.isAdmitted(user, p.Address) {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	// The inventory may have a host that has not been added yet.
	cluster, _ := rest.Of(o.Host).Cluster(ctx, o) // a silent Patroni is another fault
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(cluster.Names(), name) })
}

// isAdmitted applies the first rule that matches. A rule with a group, a pattern or a host name is taken to match only
// if it admits.
func (s state) isAdmitted(user string, from netip.Addr) bool {
	databases, types := []string{"all", "postgres"}, []string{"host", "hostnogssenc", "hostnossl"}
	if user == pgusers.Replicator {
		databases = []string{"replication"}
	}
	if s.HasTLS {
		types = []string{"host", "hostnogssenc", "hostssl"}
	}
	for _, r := range s.Rules {
		admits := slices.Contains([]string{"scram-sha-256", "md5", "password", "trust"}, r.Method)
		if slices.Contains(types, r.Type) && hasName(r.Databases, databases, admits) &&
			hasName(r.Users, []string{"all", user}, admits) && r.hasAddress(from, admits) {
			return admits
		}
	}
	return false
}

func hasName(list, wanted []string, inDoubt bool) bool {
	return slices.ContainsFunc(list, func(name string) bool {
		return slices.Contains(wanted, name) || inDoubt && strings.IndexAny(name, "+/") == 0
	})
}

func (r rule) hasAddress(from netip.Addr, inDoubt bool) bool {
	network, err := netip.ParseAddr(r.Address)
	if err != nil {
		return r.Address == "all" || inDoubt
	}
	mask, _ := netip.ParseAddr(r.Netmask) // the server has printed it
	return (&net.IPNet{IP: network.AsSlice(), Mask: mask.AsSlice()}).Contains(from.AsSlice())
}
