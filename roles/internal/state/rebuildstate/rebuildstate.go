// Package rebuildstate declares the procedure of rebuild-etcd.yml, and holds what the roles etcd and patroni share.
//
// The procedure cannot use the procedure state in etcd, which it replaces. Its state is a drop-in on each database host
// that keeps Patroni from starting, and one key in the new etcd.
package rebuildstate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The actions, in order.
const (
	Check         = "rebuild-check"
	Block         = "rebuild-block"
	StopPrimary   = "rebuild-stop-primary"
	StopReplicas  = "rebuild-stop-replicas"
	SetAside      = "rebuild-set-aside"
	Bootstrap     = "rebuild-bootstrap"
	Survey        = "rebuild-survey"
	StartLeader   = "rebuild-start-leader"
	StartReplicas = "rebuild-start-replicas"
	Close         = "rebuild-close"
)

// Playbook is the procedure's playbook.
const Playbook = "rebuild-etcd.yml"

// Procedure returns the procedure of rebuild-etcd.yml.
func Procedure() runner.Procedure {
	return runner.Procedure{
		Name: "rebuild-etcd", Playbook: Playbook, Scope: runner.AllHosts | runner.OneCluster | platform.OnSurvivors,
		Steps: []runner.Step{
			{Role: "etcd", Action: Check}, {Role: "patroni", Action: Check}, {Role: "patroni", Action: Block},
			{Role: "patroni", Action: StopPrimary}, {Role: "patroni", Action: StopReplicas},
			{Role: "etcd", Action: SetAside}, {Role: "etcd", Action: Bootstrap}, {Role: "patroni", Action: Survey},
			{Role: "patroni", Action: StartLeader}, {Role: "patroni", Action: StartReplicas},
			{Role: "patroni", Action: Close},
		},
	}
}

// Command returns the command that runs the procedure without the given hosts, quoted for a message.
func Command(without ...string) advice.Text {
	if len(without) == 0 {
		return advice.Command(Playbook)
	}
	hosts := slices.Compact(slices.Sorted(slices.Values(without)))
	return advice.Command(Playbook, "-e", "without="+strings.Join(hosts, ","))
}

// WithoutVariable returns the variable that names the hosts whose data the operator gives up.
func WithoutVariable() runner.Variable {
	return runner.Variable{
		Name: "without", Form: "HOST", What: "hosts that are lost, or whose data does not count, joined by commas",
		Valid: func(v *runner.View, value string) error {
			for _, name := range splitNames(value) {
				if !v.Has("postgres", name) && !v.Has("etcd", name) {
					return fmt.Errorf("%q is not a host in the group postgres or etcd", name)
				}
			}
			return nil
		},
	}
}

// Without returns the hosts that the operator has named in WithoutVariable.
func Without(o *runner.Observer) []string { return splitNames(o.Given["without"]) }

func splitNames(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == ',' })
}

// RefuseUnreached refuses if the run lacks a member that the operator has not named.
func RefuseUnreached(o *runner.Observer, without []string) error {
	missing := slices.DeleteFunc(o.Unreached(o.Peers()), func(name string) bool {
		return slices.Contains(without, name) || !o.Has("postgres", name) && !o.Has("etcd", name)
	})
	if len(missing) == 0 {
		return nil
	}
	return runner.Refusing("this run cannot reach %s", strings.Join(missing, ", ")).
		Because("a missing member may have the newest commits, or come back with the old etcd").
		Next("start the missing hosts, and run %s", Command(without...)).
		Next("or, to give up the commits that only they have, power them off, and run %s",
			Command(slices.Concat(without, missing)...))
}

// Progress is the procedure's key in the new etcd. It is a stored format.
type Progress struct {
	// Leader is the member with the newest WAL.
	Leader string `json:"leader"`
	// HasStarted is set once that member is the leader. Until then, all others must stay stopped.
	HasStarted bool `json:"started"`

	Format release.Format `json:"format"`
}

// ProgressKey returns the key of Progress. All other keys of the procedure begin with it.
func ProgressKey(v *runner.View) string { return "/pgrun/" + v.Cluster + "/rebuild" }

// ReadProgress returns the zero value if no rebuild has chosen a leader, or the last one has finished.
func ReadProgress(ctx context.Context, etcd api.Client, v *runner.View) (progress Progress, _ error) {
	kv, exists, err := etcd.Get(ctx, []byte(ProgressKey(v)))
	if err != nil || !exists {
		return progress, err
	}
	err = json.Unmarshal(kv.Value, &progress)
	return progress, err
}

// IsIntact reports whether etcd has a quorum, knows the cluster, and is not being rebuilt. prefix is that of Patroni's
// keys.
func IsIntact(ctx context.Context, etcd api.Client, v *runner.View, prefix string) bool {
	id, _, err := etcd.Get(ctx, []byte(prefix+"initialize"))
	if err != nil || len(id.Value) == 0 {
		return false
	}
	progress, err := ReadProgress(ctx, etcd, v)
	return err == nil && progress.Leader == ""
}

// BlockPath is the drop-in that keeps Patroni from starting, also after a reboot.
const BlockPath = "/etc/systemd/system/patroni.service.d/pgrun_rebuild.conf"

// BlockFile returns the drop-in, or its removal.
func BlockFile(isBlocked bool) modules.File {
	if !isBlocked {
		return modules.File{Path: BlockPath, Absent: true}
	}
	return modules.File{Path: BlockPath, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
# With an empty etcd, the member that starts first becomes the leader, whatever data it has.
# rebuild-etcd.yml removes this file once the member with the newest WAL is the leader.
[Unit]
AssertPathExists=!/
`}
}

// IsBlocked reports whether this host has the drop-in.
func IsBlocked(ctx context.Context, r modules.Reader) (bool, error) {
	file, err := modules.Lookup(ctx, r, BlockPath)
	return file != nil, err
}

// RefuseUnfinished returns the refusal for a host whose Patroni is blocked.
func RefuseUnfinished() *advice.Problem {
	return runner.Refusing("the rebuild of etcd has not finished").
		Because("Patroni stays stopped until the member with the newest WAL is the leader").
		Next("to resume it, run %s", Command())
}
