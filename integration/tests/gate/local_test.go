//go:build integration

package gate

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLocal has each host run its own user data, as cloud-init would, without a controller. The hosts start in random
// order. One is a minute late, and another reboots during its build.
func TestLocal(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "local", Ready: true})
	order := rand.Perm(len(c.Hosts))
	t.Logf("boot order: %v; the last host is delayed", order)
	for _, h := range c.Hosts {
		prepareImage(t, c, h)
	}
	boot := runUserData(t, c)
	var runs errgroup.Group
	begun := time.Now()
	for n, i := range order {
		delay := time.Duration(n) * time.Second
		if n == len(order)-1 {
			delay = time.Minute
		}
		if n == 0 {
			runs.Go(func() error { return rebootDuringBuild(t, c, c.Hosts[i], boot) })
			continue
		}
		runs.Go(func() error { return boot(t, c.Hosts[i], delay) })
	}
	if err := runs.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, h := range c.Hosts {
		if out := harness.Exec(t, h, "sh", "-c", "systemctl is-enabled pgrun-build; systemctl is-active pgrun-build; tail "+
			"-n 1 /var/log/cloud-init-output.log; true"); !strings.HasPrefix(out, "disabled\ninactive\ndone: ") {
			t.Errorf("%s: the unit is %s", h.Name, out)
		}
	}
	c.AwaitMembers(t, time.Minute)
	t.Logf("measured: every host on its own, one 60 s late: cluster after %.1f s", time.Since(begun).Seconds())
	// A balancer that started first routes to a late replica only after its health checks pass.
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		standby, err := c.Endpoint(t, 5001).Bool(ctx, "select pg_is_in_recovery()")
		if err == nil && !standby {
			err = errors.New("port 5001 still routes to the leader")
		}
		return err
	})
	scenario.CheckEndpoints(t, c)

	// Neither a run from the controller nor the next boot changes anything.
	before := c.Invocations(t)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, h := range c.Hosts {
		if err := boot(t, h, 0); err != nil {
			t.Error(err)
		}
	}
	c.WantNoRestarts(t, before)
}

// prepareImage installs what a machine image would contain: curl, the secrets, and the binary that the user data refers
// to.
func prepareImage(t *testing.T, c *harness.Cluster, h *lab.Host) {
	t.Helper()
	if err := h.Copy(t.Context(), c.Dir, "/etc/pgrun", "secrets"); err != nil {
		t.Fatal(err)
	}
	path := harness.Binary(t)
	if err := h.Copy(t.Context(), filepath.Dir(path), "/opt/pgrun", filepath.Base(path)); err != nil {
		t.Fatal(err)
	}
	harness.Exec(t, h, "apt-get", "install", "--yes", "--no-install-recommends", "curl")
}

// rebootDuringBuild cuts a host's power during its build and boots it again. The host must resume the build by itself.
func rebootDuringBuild(t *testing.T, c *harness.Cluster, h *lab.Host, boot func(*testing.T, *lab.Host,
	time.Duration) error) error {
	first := make(chan error, 1)
	go func() { first <- boot(t, h, 0) }()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "test", "-s", "/var/log/pgrun.json")
		return err
	})
	if err := errors.Join(h.Kill(t.Context()), c.Start(t.Context(), h)); err != nil {
		return err
	}
	if <-first == nil {
		return fmt.Errorf("%s finished its build before it lost power", h.Name)
	}
	harness.Eventually(t, 20*time.Minute, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-c", "! systemctl is-enabled pgrun-build")
		return err
	})
	return nil
}

// runUserData returns a function that applies the output of pgrun user-data to a host, as cloud-init would: it writes
// the files and runs the commands.
func runUserData(t *testing.T, c *harness.Cluster) func(t *testing.T, h *lab.Host, delay time.Duration) error {
	t.Helper()
	r := harness.Run(t, "user-data", "-i", c.Inventory(), "--binary", "file:///opt/pgrun/"+
		filepath.Base(harness.Binary(t))).Want(t, 0)
	var page struct {
		Files []struct{ Path, Permissions, Encoding, Content string } `yaml:"write_files"`
		Run   []string                                                `yaml:"runcmd"`
	}
	if err := yaml.Unmarshal([]byte(r.Stdout), &page); err != nil {
		t.Fatal(err)
	}
	script := "set -eu\n"
	for _, file := range page.Files {
		content, unpack := file.Content, "gunzip"
		if file.Encoding == "" {
			content, unpack = base64.StdEncoding.EncodeToString([]byte(file.Content)), "cat"
		}
		script += fmt.Sprintf("echo %s | base64 --decode | %s > %s\nchmod %s %[3]s\n", content, unpack, file.Path,
			cmp.Or(file.Permissions, "0644"))
	}
	script += strings.Join(page.Run, "\n")
	return func(t *testing.T, h *lab.Host, delay time.Duration) error {
		select {
		case <-t.Context().Done():
			return t.Context().Err()
		case <-time.After(delay): // the host boots late
		}
		if out, err := h.Exec(t.Context(), "sh", "-c", script); err != nil {
			return fmt.Errorf("%s: %w\n%s", h.Name, err, harness.Tail(out, 4000))
		}
		return nil
	}
}
