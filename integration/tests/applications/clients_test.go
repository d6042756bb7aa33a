//go:build integration

package applications

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// program is a file in testdata.
type program struct{ driver, interpreter, suffix string }

var (
	rails    = program{"rails", "ruby", ".rb"}
	django   = program{"django", "python3", ".py"}
	miniflux = program{"miniflux", "python3", ".py"}
	programs = []program{
		rails, django, miniflux, {"psycopg", "python3", ".py"}, {"sqlalchemy", "python3", ".py"},
		{"asyncpg", "python3", ".py"}, {"node", "node", ".js"}, {"pdo", "php", ".php"},
		{"jdbc", "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp /usr/share/java/postgresql.jar", ".java"},
	}
)

const caFile = "/etc/ssl/cluster.crt"

// site is a cluster with a host for its applications.
type site struct {
	*harness.Cluster
	host *lab.Host
}

// startSite builds the example reference, after replacing strings in it.
func startSite(t *testing.T, name string, edits ...string) site {
	example := harness.PostponeBackups(harness.ReadExample(t, "reference"))
	s := site{Cluster: harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: lab.HostsOf(example)})}
	harness.Must(t, s.Describe(t.Context(), harness.Binary(t), example))
	s.RewriteInventory(t, edits...)
	s.RewriteInventory(t, "    balancers:\n", "            - {name: feeds, owner: app}\n    balancers:\n")
	s.Site(t).Want(t, 0)
	var err error
	s.host, err = s.Add(t.Context(), "apps", s.Hosts[len(s.Hosts)-1].Address.Next(), lab.Extras{Stage: "applications"})
	harness.Must(t, err)
	s.writeFile(t, caFile, string(harness.ReadFile(t, s.connect(t).CAFile)))
	s.pgrun(t, "status").Want(t, 0)
	s.runShell(t, `psql "$DIRECT" -c 'CREATE TABLE orders (id bigserial PRIMARY KEY, client text)'`)
	return s
}

func (s site) pgrun(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", s.Inventory())...)
}

func (s site) writeFile(t *testing.T, name, text string) {
	t.Helper()
	harness.Must(t, client.Machine{Container: s.host.Container()}.WriteFile(t.Context(), name, text))
}

// answer is the JSON of pgrun connect.
type answer struct {
	Application, Direct struct{ URI, Settings string }
	CAFile              string `json:"ca_file"`
	Password            struct{ Name string }
}

func (s site) connect(t *testing.T, flags ...string) (a answer) {
	t.Helper()
	output := s.pgrun(t, append([]string{"connect", "--output", "json"}, flags...)...).Want(t, 0).Stdout
	harness.Must(t, json.Unmarshal([]byte(output), &a))
	return a
}

// shellArgv runs a script with the password, and the URIs as $POOLED and $DIRECT.
func (a answer) shellArgv(t *testing.T, script string) []string {
	return []string{"env", "PGPASSWORD=" + strings.TrimSpace(string(harness.ReadFile(t, a.Password.Name))),
		"POOLED=" + a.Application.URI, "DIRECT=" + a.Direct.URI, "timeout", "1200", "sh", "-ec", script}
}

func (s site) runShell(t *testing.T, script string, flags ...string) string {
	t.Helper()
	return harness.Exec(t, s.host, s.connect(t, append(flags, "--ca-file", caFile)...).shellArgv(t, script)...)
}

// install pastes the settings into a program, and returns the command that starts it.
func (s site) install(t *testing.T, p program, dir, args string, flags ...string) []string {
	t.Helper()
	if p == miniflux {
		flags = append(flags, "--database", "feeds")
	}
	a := s.connect(t, append(flags, "--driver", p.driver, "--ca-file", caFile)...)
	name := "by_" + p.driver + p.suffix
	for _, file := range []string{name, "requests_loop.py"} {
		source := string(harness.ReadFile(t, path.Join("testdata", file)))
		s.writeFile(t, path.Join(dir, file), strings.Replace(source, "SETTINGS", a.Application.Settings, 1))
	}
	return a.shellArgv(t, fmt.Sprintf("cd %s; %s %s %s", dir, p.interpreter, name, args))
}

func (s site) migrate(t *testing.T, p program) {
	t.Helper()
	harness.Exec(t, s.host, s.install(t, p, "/srv/migrations", "migrate", "--direct")...)
}

// deployment is all programs at work.
type deployment struct {
	site
	dir     string
	running sync.WaitGroup
}

func (s site) deploy(t *testing.T, name string, flags ...string) *deployment {
	t.Helper()
	d := &deployment{site: s, dir: "/srv/" + name}
	s.migrate(t, miniflux)
	var commands [][]string
	for _, p := range programs {
		commands = append(commands, s.install(t, p, d.dir, ">"+p.driver+".log 2>&1", flags...))
	}
	for _, argv := range commands {
		d.running.Go(func() { _, _ = s.host.Exec(t.Context(), argv...) }) // the log has the errors
	}
	d.awaitRequests(t)
	return d
}

// countRequests fails the test if any request has failed.
func (d *deployment) countRequests(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	output := harness.Exec(t, d.host, "sh", "-c", "cd "+d.dir+"; grep . *.log | sort | uniq -c")
	for line := range strings.Lines(output) {
		count, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		driver, isOK := strings.CutSuffix(rest, ".log:ok")
		if !isOK {
			t.Fatalf("requests have failed:\n%s", harness.Tail(output, 6000))
		}
		counts[driver], _ = strconv.Atoi(count)
	}
	return counts
}

// awaitRequests waits for so many more that a driver would have prepared its statements.
func (d *deployment) awaitRequests(t *testing.T) {
	t.Helper()
	before := d.countRequests(t)
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		now := d.countRequests(t)
		for _, p := range programs {
			if now[p.driver] < before[p.driver]+7 {
				return fmt.Errorf("%s makes no progress: %v", p.driver, now)
			}
		}
		return nil
	})
}

// stop returns the number of acknowledged rows in the table orders.
func (d *deployment) stop(t *testing.T) (rows int) {
	t.Helper()
	d.writeFile(t, d.dir+"/stop", "")
	d.running.Wait()
	counts := d.countRequests(t)
	t.Logf("measured: requests of %s, none of which failed: %v", path.Base(d.dir), counts)
	for _, n := range counts {
		rows += n
	}
	return rows - counts[miniflux.driver]
}
