//go:build integration

package chaos

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// operation is something that an operator does.
type operation struct {
	name string
	// events is about how many strike points its run has.
	events int
	// prepare gives the run something to do, and returns its arguments.
	prepare func(*round) []string
	// then is the playbook that takes the operation back, if the cluster cannot stay like that.
	then string
	// isObsolete reports that the fault has made it wrong to repeat the run.
	isObsolete func(*round) bool
	// verify checks that the run has done its work in the end.
	verify func(*round)
}

var operations = []operation{
	{name: "site.yml, a reload", events: 22, prepare: changeSetting("work_mem", 4000, 5000),
		verify: verifySetting("work_mem")},
	{name: "site.yml, a restart", events: 40, prepare: changeSetting("max_connections", 200, 210),
		verify: verifySetting("max_connections")},
	{name: "site.yml, the pooler's password", events: 14, prepare: func(r *round) []string {
		harness.WriteFile(r.t, filepath.Join(r.Dir, "secrets", "pooler"), rand.Text()+"7\n")
		return []string{"site.yml"}
	}},
	{name: "switchover.yml", events: 7, prepare: playbook("switchover.yml")},
	{name: "switchover.yml to a member", events: 7, prepare: func(r *round) []string {
		return []string{"switchover.yml", "-e", "to=" + r.replica.Name}
	}},
	{name: "restart.yml", events: 15, verify: verifyRestarted, prepare: func(r *round) []string {
		return []string{"restart.yml", "-t", "postgres", "-e", "since=" + r.began.UTC().Format(time.RFC3339)}
	}},
	{name: "rolling-upgrade.yml", events: 18, prepare: outdatePackages, verify: verifyUpgraded},
	{name: "reboot.yml of a replica", events: 10, prepare: func(r *round) []string {
		return []string{"reboot.yml", "-l", r.replica.Name}
	}},
	{name: "reboot.yml of the leader", events: 26, prepare: func(r *round) []string {
		return []string{"reboot.yml", "-l", r.leader.Name + ",balancers"}
	}},
	{name: "reinit.yml", events: 2,
		prepare:    func(r *round) []string { return []string{"reinit.yml", "-e", "host=" + r.replica.Name} },
		isObsolete: func(r *round) bool { return r.Leader(r.t) == r.replica }},
	{name: "stop.yml", events: 42, prepare: playbook("stop.yml"), then: "start.yml"},
	{name: "start.yml", events: 39, prepare: playbookAfter("stop.yml", "start.yml")},
	{name: "pause.yml", events: 2, prepare: playbook("pause.yml"), then: "resume.yml"},
	{name: "resume.yml", events: 2, prepare: playbookAfter("pause.yml", "resume.yml")},
}

func playbook(name string) func(*round) []string {
	return func(*round) []string { return []string{name} }
}

func playbookAfter(first, name string) func(*round) []string {
	return func(r *round) []string {
		r.run(first).Want(r.t, 0)
		return []string{name}
	}
}

// readSetting returns the number that the inventory has for a setting.
func (r *round) readSetting(name string) string {
	return string(regexp.MustCompile(name + `: (\d+)`).FindSubmatch(harness.ReadFile(r.t, r.Inventory()))[1])
}

// changeSetting gives a setting the one of two values that it does not have.
func changeSetting(name string, low, high int) func(*round) []string {
	return func(r *round) []string {
		from, to := r.readSetting(name), low
		if from == strconv.Itoa(low) {
			to = high
		}
		r.logf("%s: from %s to %d", name, from, to)
		r.RewriteInventory(r.t, name+": "+from, fmt.Sprintf("%s: %d", name, to))
		return []string{"site.yml"}
	}
}

func verifySetting(name string) func(*round) {
	return func(r *round) {
		for _, h := range r.Databases() {
			harness.AwaitAnswer(r.t, h, "postgres", "SELECT setting FROM pg_settings WHERE name = '"+name+"'",
				r.readSetting(name))
		}
	}
}

func verifyRestarted(r *round) {
	for _, h := range r.Databases() {
		harness.AwaitAnswer(r.t, h, "postgres",
			fmt.Sprintf("SELECT pg_postmaster_start_time() >= to_timestamp(%d)", r.began.Unix()), "t")
	}
}

// olderSuffix makes a version sort before the one without it.
const olderSuffix = "~chaos"

// outdatePackages lowers the versions that dpkg has recorded for Patroni and HAProxy. apt then installs the same
// packages again, so every round has an upgrade, whatever the mirror offers.
func outdatePackages(r *round) []string {
	for _, h := range r.Hosts {
		name := "haproxy"
		if strings.HasPrefix(h.Name, "db") {
			name = "patroni"
		}
		harness.Exec(r.t, h, "sed", "--in-place", "/^Package: "+name+"$/,/^$/ s/^Version: .*/&"+olderSuffix+"/",
			"/var/lib/dpkg/status")
	}
	return []string{"rolling-upgrade.yml"}
}

func verifyUpgraded(r *round) {
	for _, h := range r.Hosts {
		left := harness.Exec(r.t, h, "sh", "-c", "dpkg --audit; dpkg-query --show | sed -n '/"+olderSuffix+"/p'")
		if left != "" {
			r.t.Errorf("%s is not upgraded: %s", h.Name, left)
		}
	}
}
