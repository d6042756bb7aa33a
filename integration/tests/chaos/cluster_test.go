//go:build integration

package chaos

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/chaos"
	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

var hostNames = []string{"db1", "db2", "db3", "lb1", "lb2"}

// cluster is the lab that the rounds share.
type cluster struct {
	*harness.Cluster
	power        map[string]*sync.Mutex // a host stays off while its mutex is locked
	stopWatchers func()
}

// startCluster deploys the cluster. With reuse, it takes that of PGRUN_LAB if there is one.
func startCluster(t *testing.T, reuse bool) *cluster {
	t.Helper()
	config := lab.Config{
		Name: "chaos", Dir: os.Getenv("PGRUN_LAB"), Ready: true, Hosts: hostNames,
	}
	if config.Dir == "" {
		return deploy(t, harness.StartLab(t, config))
	}
	config.Name = filepath.Base(config.Dir)
	if reuse {
		if kept, err := lab.Attach(t.Context(), config); err == nil {
			return watchPower(t, &harness.Cluster{Lab: kept})
		}
	}
	l, err := lab.Up(t.Context(), config)
	harness.Must(t, err)
	// Up has removed the key of an earlier lab's CA.
	harness.Must(t, os.RemoveAll(filepath.Join(l.Dir, "ca.crt")))
	return deploy(t, &harness.Cluster{Lab: l})
}

func deploy(t *testing.T, c *harness.Cluster) *cluster {
	t.Helper()
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	// Without the strict mode, a leader that has lost its replicas acknowledges commits that only it has.
	c.RewriteInventory(t, "rto: norm", "rto: fast\n          synchronous_mode_strict: true",
		"{max_connections: 200}", "{max_connections: 200, work_mem: 4000kB, shared_buffers: 64MB}")
	c.Site(t).Want(t, 0)
	harness.AppSQL(t, c.Leader(t), "SET ROLE app; "+schema)
	return watchPower(t, c)
}

// watchPower boots each host that is off, because a container that reboots only exits.
func watchPower(t *testing.T, hosts *harness.Cluster) *cluster {
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	c := &cluster{Cluster: hosts, power: map[string]*sync.Mutex{}, stopWatchers: func() { cancel(); watchers.Wait() }}
	t.Cleanup(c.stopWatchers)
	for _, h := range c.Hosts {
		power := new(sync.Mutex)
		c.power[h.Name] = power
		watchers.Go(func() {
			for ctx.Err() == nil {
				_, err := docker.Command(ctx, "wait", h.Container())
				if err == nil {
					power.Lock()
					err = h.PowerOn(ctx)
					power.Unlock()
				}
				if err != nil && ctx.Err() == nil {
					t.Logf("cannot boot %s: %v", h.Name, err)
					pause(ctx, time.Second)
				}
			}
		})
	}
	return c
}

// pause returns false if the context ended first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// shell runs a script as root.
func shell(ctx context.Context, h *lab.Host, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := h.Exec(ctx, "sh", "-ec", "cd /\n"+script)
	return strings.TrimSpace(out), err
}

// saveLogs writes what the hosts have logged since a time, and the clients' history, to a directory that stays.
func (c *cluster) saveLogs(t *testing.T, since time.Time, history chaos.History) {
	dir, err := os.MkdirTemp("", "pgrun-chaos-")
	harness.Must(t, err)
	for _, h := range c.Hosts {
		out, err := shell(context.WithoutCancel(t.Context()), h, "journalctl --output=short-precise --since='"+
			since.UTC().Format(time.DateTime)+" UTC'; find /var/log/postgresql -type f -exec tail -n 2000 {} + || true")
		if err != nil {
			out += err.Error()
		}
		harness.WriteFile(t, filepath.Join(dir, h.Name+".log"), out)
	}
	var lines strings.Builder
	for _, a := range history {
		lines.WriteString(a.String())
		if a.Err != nil {
			lines.WriteString(": " + strings.Join(strings.Fields(a.Err.Error()), " "))
		}
		lines.WriteString("\n")
	}
	harness.WriteFile(t, filepath.Join(dir, "history.log"), lines.String())
	t.Logf("the hosts' logs and the history are in %s", dir)
}
