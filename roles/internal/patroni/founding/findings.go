package founding

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// FindLostData reports a cluster that etcd knows, but of which no member has data. Its members wait for a leader for
// ever. The advice replaces data, so there is no finding unless every member confirms that it has none.
func (g Guard) FindLostData(
	ctx context.Context, o *runner.Observer, dataDir string, snapshot rest.Snapshot,
) []runner.Finding {
	for _, p := range o.Group("postgres") {
		if n := snapshot.Nodes[p.Name]; n.Role != "uninitialized" || n.State != "stopped" {
			return nil
		}
	}
	holdsData, err := storage.HoldsData(ctx, o, dataDir)
	if err != nil {
		return nil
	}
	id, _, _ := g.clusterID(ctx, o.Get, o.View) // the status of etcd reports an error
	if holdsData || id == "" {
		return nil
	}
	cure := advice.Say("if a disk is missing, mount it; otherwise, ")
	if o.Host.Archive() != nil {
		cure = cure.Say("to restore the backups, ").Run("restore.yml", "-e", "latest=true").Say("; or, ")
	}
	etcd := o.Group("etcd")[0]
	known, _ := api.PublishedBy(etcd)
	cure = cure.Say("to begin with an empty cluster, ").
		RunOn(etcd.Name, fmt.Sprintf("sudo %s del --prefix %s/%s/", api.Ctl(known.Client), g.Namespace, o.Cluster)).
		Say(", then ").Run("site.yml").Say("; to remove the whole cluster, see destroy.yml")
	what := fmt.Sprintf("etcd knows the cluster %s, but no member has its data", o.Cluster)
	return []runner.Finding{dataFault(fault.ClusterDataLost).Cure(what, cure).Explain("%s is empty.", dataDir)}
}

// dataFault classifies data with which no server starts until an operator acts.
func dataFault(code fault.Code) runner.Finding {
	return runner.Finding{Code: code, Layer: runner.LayerDatabase, Kind: runner.FaultCause, Broken: true, Certain: true}
}

// FindForeignData reports a data directory that belongs to another cluster than the one in etcd, or whose pg_control
// is too damaged to tell.
func (g Guard) FindForeignData(ctx context.Context, o *runner.Observer, paths postgres.Paths) []runner.Finding {
	here, _ := dataID(ctx, o, paths) // other findings explain data or an etcd that cannot be read
	if here == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, api.ShortDeadline)
	defer cancel()
	if here == damagedID {
		return []runner.Finding{observe.FromError(dataFault(fault.MemberDamaged), g.refuseDamagedData(ctx, o, paths))}
	}
	there, _, _ := g.clusterID(ctx, o.Get, o.View)
	if there == "" || here == there {
		return nil
	}
	refusal := RefuseOtherCluster(o.View, paths, here, there)
	return []runner.Finding{observe.FromError(dataFault(fault.ForeignData), refusal)}
}

// refuseDamagedData advises to reinitialize the member only if there is a leader to copy.
func (g Guard) refuseDamagedData(ctx context.Context, o *runner.Observer, paths postgres.Paths) *advice.Problem {
	refusal := runner.Refusing("%s/global/pg_control on %s is damaged", paths.Data, o.Host.Name).
		Because("its CRC or its size is wrong, so PostgreSQL cannot start")
	lock, _, _ := api.Of(o.View, o.Get).Get(ctx, []byte(g.Namespace+"/"+o.Cluster+"/leader")) // unknown counts as none
	if leader := string(lock.Value); leader != "" && leader != o.Host.Name {
		return refusal.Next("to reinitialize it from the leader, run `pgrun reinit.yml -e host=%s`", o.Host.Name)
	}
	return refusal.Next("keep its data, and when another member is the leader, run `pgrun status`").
		Next("or, if none can take over, restore the backups as in docs/cluster-down.md")
}

// RefuseOtherCluster returns the refusal of data with the system identifier here, in a cluster that has there.
func RefuseOtherCluster(v *runner.View, paths postgres.Paths, here, there string) *advice.Problem {
	command := "sudo systemctl stop patroni"
	for _, dir := range []string{paths.Data, paths.WAL} {
		if dir != "" {
			command += fmt.Sprintf(" && sudo mv -T %s %[1]s.%s", dir, here)
		}
	}
	return runner.Refusing("%s and etcd belong to two different clusters", paths.Data).
		Because("the data has the system identifier %s, but the cluster %s in etcd has %s", here, v.Cluster, there).
		Next("if this host's data is not needed, to move %s away, run `%s` on %s", paths.Data, command, v.Host.Name).
		Next("then run `pgrun site.yml`").
		Next("or, if etcd's entry is stale, give the cluster another name")
}
