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

// TestLocal lets every host do what its user data says, as cloud-init does: in any order, with nobody pushing, one host a minute late,
// and another rebooted in the middle.
func TestLocal(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "local", Ready: true})
	order := rand.Perm(len(c.Hosts))
	t.Logf("order of boot: %v; the last one comes late", order)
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
	// A balancer that was there first sees a late replica when its checks do.
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		standby, err := c.Endpoint(t, 5001).Bool(ctx, "select pg_is_in_recovery()")
		if err == nil && !standby {
			err = errors.New("port 5001 still leads to the leader")
		}
		return err
	})
	scenario.CheckEndpoints(t, c)

	// The operator's machine finds nothing left to do, and neither does the next boot.
	before := c.Invocations(t)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, h := range c.Hosts {
		if err := boot(t, h, 0); err != nil {
			t.Error(err)
		}
	}
	c.WantNoRestarts(t, before)
}

// prepareImage puts on the host what an image would have: curl, the secrets, and the binary, which it loads from there.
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

// rebootDuringBuild returns a host that loses power while it builds. Nobody but itself goes on then.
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
		return fmt.Errorf("%s had built all before it lost power", h.Name)
	}
	harness.Eventually(t, 20*time.Minute, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-c", "! systemctl is-enabled pgrun-build")
		return err
	})
	return nil
}

// runUserData does on a host what cloud-init does with the output of pgrun user-data: it writes the files and runs the
// commands.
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
		script += fmt.Sprintf("echo %s | base64 --decode | %s > %s\nchmod %s %[3]s\n", content, unpack, file.Path, cmp.Or(file.Permissions, "0644"))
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
