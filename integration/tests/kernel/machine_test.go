//go:build integration

package kernel

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// maxWait bounds a wait for the guest, which is tens of times slower than a container.
const maxWait = 4 * time.Minute

// cluster is a lab with one virtual machine.
type cluster struct {
	*harness.Cluster
	vm *lab.VM
}

func startLab(t *testing.T, name string, machine lab.VMConfig, containers ...string) cluster {
	t.Helper()
	begun := time.Now()
	config := lab.Config{Name: "test-" + name, Dir: harness.LabDir(t), Ready: true, Hosts: containers}
	l, vm, err := lab.UpWithVM(t.Context(), config, machine)
	harness.Must(t, err)
	t.Logf("measured: the hosts booted in %.0f s", time.Since(begun).Seconds())
	t.Cleanup(func() {
		ctx := context.Background()
		if t.Failed() {
			journal, err := vm.Exec(ctx, "journalctl", "--lines=150")
			t.Logf("console:\n%s\njournald (%v):\n%s", harness.Tail(vm.ReadConsole(ctx), 2000), err, journal)
		}
		if !t.Failed() || os.Getenv("PGRUN_KEEP") == "" {
			harness.Must(t, l.Down(ctx))
		}
	})
	c := cluster{&harness.Cluster{Lab: l}, vm}
	c.LogJournalsOnFailure(t)
	return c
}

// runPlaybook has a longer timeout than harness.Run.
func (c cluster) runPlaybook(t *testing.T, args ...string) harness.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	result := harness.Start(ctx, t, append(args, "-i", c.Inventory(), "--output", "json")...).Wait(t)
	t.Logf("measured: %s took %.0f s", strings.Join(args, " "), result.Took.Seconds())
	return result
}

// runScript runs a shell script in the guest.
func (c cluster) runScript(t *testing.T, script string) string {
	t.Helper()
	out, err := c.vm.Exec(t.Context(), "sh", "-ec", script)
	harness.Must(t, err)
	return strings.TrimSpace(out)
}

func (c cluster) wantOutput(t *testing.T, script, want string) {
	t.Helper()
	if got := c.runScript(t, script); got != want {
		t.Errorf("%s: %q, want %q", script, got, want)
	}
}

func (c cluster) awaitOutput(t *testing.T, script, want string) {
	t.Helper()
	poll(t, func(ctx context.Context) error {
		got, err := c.vm.Exec(ctx, "sh", "-ec", script)
		if err != nil {
			return err
		}
		if strings.TrimSpace(got) != want {
			return fmt.Errorf("%s: %q, want %q", script, got, want)
		}
		return nil
	})
}

// poll is harness.Eventually with pauses that leave the guest its CPUs.
func poll(t *testing.T, check func(context.Context) error) {
	t.Helper()
	harness.Eventually(t, maxWait, func(ctx context.Context) error {
		err := check(ctx)
		if err != nil {
			time.Sleep(3 * time.Second)
		}
		return err
	})
}

// psqlScript returns a script that runs a query without double quotes on the local server.
func psqlScript(query string) string {
	return `runuser -u postgres -- /usr/lib/postgresql/*/bin/psql -XAtq -d app -c "` + query + `"`
}

// mainPID returns a shell expression for the main process of a unit.
func mainPID(unit string) string { return "$(systemctl show --value --property=MainPID " + unit + ")" }

func (c cluster) readBootID(t *testing.T) string {
	t.Helper()
	id, err := c.vm.BootID(t.Context())
	harness.Must(t, err)
	return id
}

// startWriting is like harness.WriteTo, but repeats a login that the guest answers too late, and waits for some rows.
func (c cluster) startWriting(t *testing.T, table string) *harness.Traffic {
	t.Helper()
	endpoint := c.PrintedEndpoint(t)
	var writer *client.Writer
	poll(t, func(ctx context.Context) (err error) {
		writer, err = client.NewWriter(ctx, endpoint, table)
		return err
	})
	writer.RetryPause = time.Second // logins without a pause would starve the guest's shutdown
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		writer.Run(ctx)
	}()
	traffic := &harness.Traffic{Writer: writer, Stop: func() { cancel(); <-done }}
	t.Cleanup(traffic.Stop)
	for range 50 {
		traffic.AwaitWrites(t, maxWait)
	}
	return traffic
}

// awaitRows waits until the guest's server has every row that a stopped writer saw acknowledged.
func (c cluster) awaitRows(t *testing.T, traffic *harness.Traffic) {
	t.Helper()
	rows := traffic.Ledger.Acked()
	query := fmt.Sprintf("SELECT count(*) FROM %s WHERE id <= %d", strings.Trim(traffic.Table, `"`), rows)
	c.awaitOutput(t, psqlScript(query), fmt.Sprint(rows))
	t.Logf("measured: db1 has all %d acknowledged rows", rows)
}

func (c cluster) awaitHealthy(t *testing.T) {
	t.Helper()
	poll(t, func(context.Context) error {
		if status := harness.Run(t, "status", "-i", c.Inventory()); status.Code != 0 {
			return fmt.Errorf("status exits with %d:\n%s%s", status.Code, status.Stdout, status.Stderr)
		}
		return nil
	})
}
