package command

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// lostRegion is a cluster of pgrun init, seen by a machine without a cache.
type lostRegion struct {
	dir    string
	lookup *roster.Lookup
	copies []roster.Copy // as the survivors have them
}

func loseRegion(t *testing.T, regions string, fault awstest.Fault) lostRegion {
	ec2 := &awstest.EC2{}
	awstest.Serve(t, ec2)
	dir, cluster := awsDir(t, regions)
	var ids []string
	for _, region := range cluster.Regions {
		for _, i := range region.Instances {
			ids = append(ids, "i-"+i.Name)
			ec2.Put(awstest.Instance{
				ID: "i-" + i.Name, Region: region.Name, Address: fmt.Sprint("10.10.0.", len(ids)),
				Tags: map[string]string{"Name": i.Name, "pgrun:cluster": "orders", "pgrun:groups": strings.Join(i.Groups, ",")},
			})
		}
	}
	before := lostRegion{dir: dir, lookup: &roster.Lookup{}}
	noError(t, before.load(t).Problems.Err())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	ec2.Fail(fault)
	return lostRegion{dir, &roster.Lookup{}, before.lookup.ListCopies("", ids)}
}

func (l lostRegion) load(t *testing.T, extra ...string) control.Options {
	o := control.Options{Registry: roles.Registry(), Problems: &config.Problems{}, ListOnly: true}
	sources := inventory.Options{Paths: []string{l.dir + "/inventory"}, Extra: extra, Lookup: l.lookup}
	o.Inventory = inventory.LoadWith(t.Context(), sources, o.Problems)
	return o
}

// expect prepares a playbook, which must be refused with some words, or accepted if there are none.
func (l lostRegion) expect(t *testing.T, want, playbook string, extra ...string) {
	t.Helper()
	o := l.load(t, extra...)
	play := playbooks.Play{Hosts: "all", BuiltIn: true, Roles: []playbooks.RoleEntry{{Action: runner.ActionStatus}}}
	if o.Playbook, o.Shows = (&playbooks.Playbook{Plays: []playbooks.Play{play}}), playbook == "status"; !o.Shows {
		o.Playbook = playbooks.Load(playbook, o.Inventory.Files, o.Problems)
	}
	_, err := control.Prepare(t.Context(), o)
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: want %q, got %v", playbook, want, err)
	}
}

func TestAPartialListIsNoProofAndRemovesNoMember(t *testing.T) {
	const two = "eu-west-1,eu-central-1"
	for _, c := range []struct{ regions, lost, lostHost, survivor, to string }{
		{withStandby, "eu-west-1", "db1", "db4", "orders-dr"},
		{withStandby, "eu-central-1", "db4", "db1", "orders"},
		{two, "eu-west-1", "db1", "db3", "eu-central-1"},
		{two, "eu-central-1", "db3", "db1", "eu-west-1"},
		{threeRegions, "eu-west-1", "db1", "db3", "eu-central-1"},
		{threeRegions, "eu-north-1", "witness1", "db1", "eu-west-1"},
	} {
		t.Run(c.regions+" without "+c.lost, func(t *testing.T) {
			// A proxy's page is the outage that is not retried.
			l := loseRegion(t, c.regions, awstest.Fault{Region: c.lost, Status: http.StatusOK})
			l.expect(t, "", "status")
			l.expect(t, "cannot check whether they still run", "region-failover.yml", "to="+c.to)
			l.expect(t, "cannot check whether they still run", "recover-quorum.yml")
			o := l.load(t)
			if len(control.AccessTo(t.Context(), o.Inventory, o.Registry, false, o.Problems)) != 1 || o.Problems.Count() > 0 {
				t.Errorf("connect fails: %v", o.Problems.Err())
			}

			l.lookup.AddCopies(c.survivor, l.copies)
			l.expect(t, "", "region-failover.yml", "to="+c.to)
			l.expect(t, "needs all hosts", "site.yml")
			l.expect(t, "needs all hosts", "remove-node.yml", "host="+c.lostHost)
			if c.regions != withStandby {
				l.expect(t, "", "recover-quorum.yml")
			}
			inv := l.load(t).Inventory
			to, err := inv.ResolveConnection(t.Context(), inv.Host(c.lostHost))
			if noError(t, err); to.Unreachable == "" || len(to.CommonArgs) > 0 {
				t.Errorf("a host that only another host has named would be contacted: %+v", to)
			}
		})
	}
}

func TestADeniedRegionIsNotLost(t *testing.T) {
	fault := awstest.Fault{Region: "eu-west-1", Status: http.StatusForbidden, Code: "UnauthorizedOperation"}
	loseRegion(t, withStandby, fault).expect(t, "is not allowed", "status")
}

func TestACopyForOtherFiltersIsNotUsed(t *testing.T) {
	l := loseRegion(t, withStandby, awstest.Fault{Region: "eu-west-1", Status: http.StatusOK})
	replaceIn(t, l.dir, "inventory/aws_ec2.yml", "filters:\n", "filters:\n  instance-state-name: running\n")
	l.load(t)
	l.lookup.AddCopies("db4", l.copies)
	l.expect(t, "cannot check whether they still run", "region-failover.yml", "to=orders-dr")
}
