package patroni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/founding"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	mostExtra = 5  // named in one message
	mostShown = 20 // names in a list
)

// memberKey is what a member writes about itself in etcd, in each of its loops.
// The key ends with its lease, ttl seconds after Patroni does.
type memberKey struct {
	Lease api.Lease `json:"-"` // 0: none, the key was left by hand, or by another version
	State string    `json:"state"`
	Role  string    `json:"role"`
	API   string    `json:"api_url"` // its REST API
}

func (r *Role) memberKeys(ctx context.Context, send api.Sender, v *runner.View) (map[string]memberKey, error) {
	prefix := r.prefix(v) + "members/"
	list, err := api.Of(v, send).List(ctx, []byte(prefix))
	if err != nil {
		return nil, fmt.Errorf("read Patroni's members in etcd: %w", err)
	}
	keys := map[string]memberKey{}
	for _, kv := range list {
		key := memberKey{}
		_ = json.Unmarshal(kv.Value, &key) // this part is only shown to the operator
		key.Lease = kv.Lease
		keys[strings.TrimPrefix(string(kv.Key), prefix)] = key
	}
	return keys, nil
}

func (r *Role) prefix(v *runner.View) string { return r.Namespace + "/" + v.Cluster + "/" }

// members is the action check. It refuses a run before anything is changed if
// Patroni has a member that the inventory does not have or has at another address, or
// if this host would become another member.
func (r *Role) members(ctx context.Context, t *runner.Target) error {
	if !t.Host.In("postgres") {
		return nil
	}
	if err := r.refuseHost(ctx, t); err != nil {
		return err
	}
	wishes := errors.Join(r.refuseDelayedLeader(ctx, t.Observer), r.refuseLocales(ctx, t), r.refuseObjects(ctx, t))
	if wishes != nil {
		return wishes
	}
	var keys map[string]memberKey
	known, err := api.Known(ctx, t, "members of Patroni", conf.Unit, func(ctx context.Context, now modules.Reader) (err error) {
		keys, err = r.memberKeys(ctx, now.Get, t.View)
		return err
	})
	if err != nil || !known {
		return err
	}
	if err := restoring.Refuse(ctx, t.Get, t.View); err != nil {
		return err
	}
	if err := refuseExtraMembers(t.Observer, keys); err != nil {
		return err
	}
	return r.refuseMoved(ctx, t.Observer, keys)
}

// refuseHost returns what of the host itself is against the run.
func (r *Role) refuseHost(ctx context.Context, t *runner.Target) error {
	pg, c := postgresSection(t.View), clusterSection(t.View)
	if err := pg.RefuseOtherMajor(ctx, t, c.PostgresVersion, t.Cluster); err != nil {
		return err
	}
	if err := r.refuseOtherMember(ctx, t.Observer, pg.Paths(c.PostgresVersion, t.Cluster)); err != nil {
		return err
	}
	if err := rest.RefuseMoved(ctx, t, t.View); err != nil {
		return err
	}
	if err := r.refuseWithoutWatchdog(ctx, t); err != nil {
		return err
	}
	if err := r.refusePoolerPassword(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseLostTLS(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseLostArchive(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseUncertified(ctx, t.Observer); err != nil {
		return err
	}
	return refuseFormerProxies(ctx, t)
}

// refuseExtraMembersOnceKnown waits for etcd: as long as the members cannot be
// read, there may be an extra one.
func (r *Role) refuseExtraMembersOnceKnown(ctx context.Context, t *runner.Target) error {
	var keys map[string]memberKey
	if err := t.Ensure(ctx, modules.Until{Name: "Patroni's members are known", Met: func(ctx context.Context, reader modules.Reader) (_ string, err error) {
		keys, err = r.memberKeys(ctx, reader.Get, t.View)
		return "", err
	}}); err != nil {
		return err
	}
	return refuseExtraMembers(t.Observer, keys)
}

func (r *Role) refuseForeign(ctx context.Context, t *runner.Target, paths postgres.Paths) error {
	if err := r.refuseExtraMembersOnceKnown(ctx, t); err != nil {
		return err
	}
	guard := founding.Guard{Namespace: r.Namespace, Without: r.BootstrapWithout}
	if err := guard.RefuseForeignData(ctx, t, paths); err != nil {
		return err
	}
	return r.yieldBootstrap(ctx, t) // only now has this host announced that it holds no data
}

func refuseExtraMembers(o *runner.Observer, keys map[string]memberKey) error {
	known, extra := append(groupNames(o.View), named(o.Given[naming.Departing], sortedNames(keys))), []string(nil)
	for _, name := range sortedNames(keys) {
		if !slices.Contains(known, name) {
			extra = append(extra, health.ExtraMember(name))
		}
	}
	// Anybody who can write to etcd can invent any number of them.
	if more := len(extra) - mostExtra; more > 0 {
		extra = append(extra[:mostExtra], fmt.Sprintf("and there are %d more", more))
	}
	return health.Refuse(extra)
}

// named returns the member that the operator means by its name or its handle.
func named(given string, names []string) string {
	for _, name := range names {
		if naming.Handle(name) == given {
			return name
		}
	}
	return given
}

func groupNames(v *runner.View) []string {
	var names []string
	for _, p := range v.Group("postgres") {
		names = append(names, p.Name)
	}
	return names
}
