//go:build integration

package kernel

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const singleHost = `  hosts:
    db1: {ansible_host: 10.0.0.11}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
`

// container is a cluster of one host.
type container struct {
	*harness.Cluster
	host *lab.Host
}

func TestMemoryContainer(t *testing.T) {
	t.Parallel()
	l := harness.StartLab(t, lab.Config{Name: "memory-container", Ready: true, Hosts: []string{"db1"}})
	c := container{l, l.Host("db1")}
	vars, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), vars+singleHost))
	c.Site(t).Want(t, 0)
	c.awaitBuffers(t, "512MB") // without a limit

	t.Run("FirstRunWithALimit", c.checkFirstRun)
	t.Run("LowerLimit", c.checkLowerLimit)
	t.Run("MissingHelper", func(t *testing.T) {
		harness.Exec(t, c.host, "sh", "-ec", "rm /usr/libexec/pgrun/pgrun; systemctl restart patroni")
		c.AwaitMembers(t, maxWait)
	})
}

// checkFirstRun begins as release 0.6.0 leaves a container: without the drop-ins, and sized for 2 GB despite its limit.
func (c container) checkFirstRun(t *testing.T) {
	c.setLimit(t, "3g")
	harness.Exec(t, c.host, "bash", "-ec", `rm /etc/systemd/system/*.d/pgrun_{limits,memory}.conf
systemctl daemon-reload; systemd-run --unit=pgrun-running-job sleep 900`)
	units, started := c.Invocations(t), harness.SQL(t, c.host, startTime)
	if run := c.Site(t).Want(t, 0); run.Mentions("which pgrun did not write") {
		t.Error(run.Output())
	}
	c.Site(t).WantUnchanged(t, 1)
	c.WantNoRestarts(t, units)
	if harness.SQL(t, c.host, startTime) != started {
		t.Error("PostgreSQL was restarted")
	}
	harness.Exec(t, c.host, "systemd-run", "--unit=pgrun-new-job", "sleep", "900")
	for _, unit := range []string{"patroni", "etcd", "pgrun-running-job", "pgrun-new-job"} {
		got := harness.Exec(t, c.host, "systemctl", "show", "--property=OOMPolicy,TasksMax", unit)
		if !strings.Contains(got, "OOMPolicy=continue") || !strings.Contains(got, "TasksMax=infinity") {
			t.Errorf("%s has %s", unit, got)
		}
	}
	harness.Exec(t, c.host, "systemctl", "restart", "patroni")
	c.awaitBuffers(t, "768MB")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	c.Site(t).WantUnchanged(t, 1)
}

func (c container) checkLowerLimit(t *testing.T) {
	c.setLimit(t, "1g")
	harness.Exec(t, c.host, "systemctl", "restart", "patroni")
	c.awaitBuffers(t, "256MB")
	t.Log(harness.Run(t, "status", "-i", c.Inventory()).WantOutput(t, "[memory-reduced]").Stdout)
	t.Log(c.Site(t).Want(t, 0).Changes())
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	c.Site(t).WantUnchanged(t, 1)
}

func (c container) setLimit(t *testing.T, size string) {
	t.Helper()
	_, err := docker.Command(t.Context(), "update", "--memory="+size, "--memory-swap=-1", c.host.Container())
	harness.Must(t, err)
}

func (c container) awaitBuffers(t *testing.T, want string) {
	t.Helper()
	harness.AwaitAnswer(t, c.host, "app", "SELECT current_setting('shared_buffers'), pg_is_in_recovery()", want+"|f")
	c.AwaitMembers(t, maxWait)
}
