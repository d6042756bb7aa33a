//go:build integration

package upgrades

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeKilled injects failures into upgrades of the reference example, and kills an upgrade at every step.
func TestMajorUpgradeKilled(t *testing.T) {
	t.Parallel()
	u := deployFormerMajor(t, lab.Config{Name: "major-killed", Extras: lab.Extras{Stage: "former"},
		Hosts: strings.Fields("db1 db2 db3 lb1 lb2")},
		"reference")
	runSteps(t, u,
		upgradeStep{"failures roll back", injectFailures}, upgradeStep{"killed", killAtEachStep},
		upgradeStep{"finished", checkFinished},
	)
}

// injectFailures makes pg_upgrade fail after it has done its work. In a second upgrade, it makes the new server fail to
// start.
func injectFailures(t *testing.T, u *upgradelab.Upgrade) {
	u.SetVersion(t, u.To)
	w, leader := u.StartWriting(t, "returned"), u.Leader(t)
	bin := "/usr/lib/postgresql/" + u.To + "/bin/"
	for _, x := range []struct{ program, script string }{
		{"pg_upgrade", `"$0.real" "$@" && case "$*" in *.upgrade/scratch*) ;; *) echo broken; exit 1;; esac`},
		{"postgres", `case "$*" in *--cluster_name*) exit 1;; esac; exec "$0.real" "$@"`},
	} {
		harness.Exec(t, leader, "sh", "-c", `mv $0 $0.real && printf '#!/bin/sh\n%s\n' "$1" >$0 && chmod +x $0`,
			bin+x.program,
			x.script)
		r := u.Run(t).WantOutput(t, "failed and was rolled back to PostgreSQL "+u.From+" with no data loss")
		harness.Exec(t, leader, "mv", bin+x.program+".real", bin+x.program)
		if r.Code == 0 {
			t.Fatalf("%s failed, but the run succeeded", x.program)
		}
		w.AwaitWrites(t, time.Minute)
		checkServing(t, u, u.From, "1000")
	}
	w.Finish(t, "failed upgrades", 2*time.Minute)
	u.SetVersion(t, u.From)
	u.Site(t).Want(t, 0)
	u.CheckHealthy(t)
}

// killAtEachStep kills the controller after each step that changes the cluster. At one step it also reboots all
// database hosts.
func killAtEachStep(t *testing.T, u *upgradelab.Upgrade) {
	u.SetVersion(t, u.To)
	w := u.StartWriting(t, "killed")
	for _, at := range []string{
		"procedure state: begun", "begins: service patroni", "stop Patroni and PostgreSQL ends", "pg_upgrade --link goes on",
		"fetch the leader's new catalogs ends", "procedure state: committed", ": start PostgreSQL ends",
		"disable the old data directory", "procedure state: upgraded", "procedure state: finishing", "delete the data in",
	} {
		args := u.Args("major-upgrade.yml")
		if at == "procedure state: finishing" {
			args = append(args, "-e", "finish=true")
		}
		k := &harness.Killer{Hit: map[string]bool{}, Only: at}
		if r, killed := k.Run(t, true, args...); killed == "" {
			t.Fatalf("not killed at %s: exit %d\n%s", at, r.Code, harness.Tail(r.Stdout, 3000))
		}
		t.Logf("killed: %s", at)
		u.AwaitUnlocked(t)
		if at == "fetch the leader's new catalogs ends" {
			u.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "run major-upgrade.yml again")
			u.Run(t, "-e", "rehearse=true").Want(t, harness.ExitRefused).
				WantOutput(t, "with no data loss before you rehearse")
			if running := u.RunningVersion(t); len(running) > 0 {
				t.Errorf("a rehearsal has started %s", running[0].Name)
			}
			if r := harness.Run(t, "status", "-i", u.Inventory()); r.Mentions("to start it") {
				t.Errorf("the status suggests a command that is refused:\n%s", r.Stdout)
			}
			rebootHosts(t, u, "db1", "db2", "db3")
		}
	}
	u.Run(t).Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "killed upgrades", 10*time.Minute)
	checkServing(t, u, u.To, "1000")
}

// rebootHosts cuts the power of hosts and boots them again.
func rebootHosts(t *testing.T, u *upgradelab.Upgrade, names ...string) {
	for _, name := range names {
		harness.Must(t, u.Host(name).Kill(t.Context()))
	}
	var all errgroup.Group // in parallel, because no boot completes until etcd has a quorum
	for _, name := range names {
		all.Go(func() error { return u.Start(t.Context(), u.Host(name)) })
	}
	harness.Must(t, all.Wait())
}
