//go:build integration

package settings

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const teamRecord = "/var/lib/pgrun/team.revisions.jsonl"

// TestTeam runs one cluster from several checkouts. The lab's own directory is always the current one.
func TestTeam(t *testing.T) {
	t.Parallel()
	text := string(harness.ReadFile(t, harness.Testdata(t, "team.yml")))
	c := harness.StartLab(t, lab.Config{Name: "team", Ready: true, Hosts: lab.HostsOf(text)})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	own := checkout{c, c.Dir}
	own.run(t, "site.yml").Want(t, 0).WantMentions(t, "PLAY 1: configure", "created role app", "started patroni.service")
	for _, part := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"without git", own.refuseOldCopy}, {"with git", own.refuseOldClones}, {"limit and -e", own.applyInPart},
		{"killed", own.killRun}, {"bad records", own.damageRecords}, {"newer release", own.refuseNewerHosts},
		{"CI", own.switchOverBesideCheck}, {"another CA", own.refuseAnotherCA}, {"history", own.listRevisions},
		{"secret setting", own.hideSetting},
	} {
		t.Run(part.name, part.run)
	}
}

// checkout is a directory with the cluster's inventory.
type checkout struct {
	*harness.Cluster
	dir string
}

func (c checkout) inventory() string { return filepath.Join(c.dir, "inventory.yml") }

func (c checkout) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", c.inventory())...)
}

func (c checkout) runShell(t *testing.T, line string) {
	t.Helper()
	const setUp = "export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=t GIT_COMMITTER_NAME=t EMAIL=t@example.com; "
	harness.RunCommand(t, c.dir, "sh", "-ec", setUp+line)
}

// copyBy makes another checkout with a command that fills $to.
func (c checkout) copyBy(t *testing.T, line string) checkout {
	t.Helper()
	other := checkout{c.Cluster, t.TempDir()}
	c.runShell(t, "to="+other.dir+"; "+line)
	return other
}

const cloneShallow = "git clone -q --depth 1 file://$PWD $to; cp -r secrets $to"

func (c checkout) wantWorkMem(t *testing.T, want string) {
	t.Helper()
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "postgres", "SHOW work_mem", want)
	}
}

// statRecords returns what changes whenever a host's record is written.
func (c checkout) statRecords(t *testing.T) (all string) {
	t.Helper()
	for _, h := range c.Hosts {
		all += harness.Exec(t, h, "stat", "-c", "%U %a %z;", teamRecord)
	}
	return all
}

func (c checkout) wantNothingToDo(t *testing.T) {
	t.Helper()
	before := c.statRecords(t)
	r := c.Site(t).WantUnchanged(t, len(c.Hosts))
	if after := c.statRecords(t); after != before || strings.Count(after, "root 600") != len(c.Hosts) {
		t.Errorf("the records were %s, and are %s", before, after)
	}
	if strings.Contains(r.Stdout, "revision") {
		t.Errorf("a run without changes speaks of revisions:\n%s", r.Stdout)
	}
}

func (c checkout) refuseOldCopy(t *testing.T) {
	old, retired := c.copyBy(t, "cp -r . $to"), c.Secrets(t)
	for _, name := range strings.Fields("app superuser replication rewind restapi statistics") {
		harness.WriteFile(t, filepath.Join(c.dir, "secrets", name), rand.Text()+"7\n")
	}
	c.RewriteInventory(t, "keep_days: 14", "keep_days: 90", "# backup2", "backup2",
		"parameters:", "hba: [{type: hostssl, user: etl, address: 10.9.0.0/24, method: reject}]\n          parameters:")
	applied := c.run(t, "site.yml").Want(t, 0).WantMentions(t, "CHANGES since revision 1", "keep_days 14 -> 90",
		"postgres.roles[app].password changed", "groups.backup [backup1] -> [backup1, backup2]")
	refused := old.run(t, "site.yml").Want(t, harness.ExitRefused).WantMentions(t, "is older", "revision 2", c.dir,
		"keep_days 90 -> 14", "postgres.hba", "groups.backup", "secrets/app was last modified", "-e revert_revision=2")
	t.Log(refused.Stdout)
	old.run(t, "site.yml", "-t", "patroni").Want(t, harness.ExitRefused).WantMentions(t, "postgres.roles[app].password")
	c.wantNothingToDo(t)
	c.AwaitWritable(t, 10*time.Second)
	all := harness.Result{Stdout: applied.Stdout + refused.Stdout}
	for _, h := range c.Hosts {
		all.Stdout += harness.Exec(t, h, "cat", teamRecord)
	}
	all.WantNoSecrets(t, retired)
	all.WantNoSecrets(t, c.Secrets(t))
}

func (c checkout) refuseOldClones(t *testing.T) {
	c.runShell(t, "git init -q; git add inventory.yml group_vars ca.crt; git commit -qm first")
	old := c.copyBy(t, "git clone -q . $to; cp -r secrets $to")
	old.run(t, "site.yml", "--check").Want(t, 0)
	c.RewriteInventory(t, "4MB", "16MB")
	c.runShell(t, "git commit -qam more")
	c.Site(t).Want(t, 0)
	for _, stale := range []checkout{old, old.copyBy(t, cloneShallow)} {
		stale.run(t, "site.yml").Want(t, harness.ExitRefused).WantMentions(t, "inventory.yml was last committed")
	}
	c.wantWorkMem(t, "16MB")
	c.runShell(t, "git revert --no-edit HEAD")
	c.copyBy(t, cloneShallow).run(t, "site.yml").Want(t, 0).WantMentions(t, "work_mem 16MB -> 4MB")
	c.wantWorkMem(t, "4MB")
}

func (c checkout) applyInPart(t *testing.T) {
	other := c.copyBy(t, cloneShallow)
	other.run(t, "site.yml", "-l", c.Leader(t).Name, "-e", "{postgres: {parameters: {work_mem: 8MB}}}").Want(t, 0)
	c.run(t, "site.yml").Want(t, harness.ExitRefused).
		WantMentions(t, "did not reach", "work_mem (with -e)", "-e revert_revision=5")
	c.wantWorkMem(t, "8MB")
	c.run(t, "site.yml", "-e", "revert_revision=5").Want(t, 0).WantMentions(t, "accepted by")
	c.wantWorkMem(t, "4MB")
	c.wantNothingToDo(t)
}

func (c checkout) killRun(t *testing.T) {
	old := c.copyBy(t, "cp -r . $to")
	c.RewriteInventory(t, "4MB", "12MB")
	harness.KillAtChange(t, 1, "site.yml", "-i", c.inventory())
	c.AwaitUnlocked(t)
	c.run(t, "history").Want(t, 0).WantMentions(t, "with uncommitted changes; not finished")
	old.run(t, "site.yml").Want(t, harness.ExitRefused)
	c.run(t, "site.yml").Want(t, 0).WantMentions(t, "left unfinished", "work_mem 4MB -> 12MB")
	c.wantWorkMem(t, "12MB")
	c.wantNothingToDo(t)
}

func (c checkout) damageRecords(t *testing.T) {
	harness.Exec(t, c.Host("db1"), "rm", teamRecord)
	harness.Exec(t, c.Host("lb1"), "truncate", "-s", "100", teamRecord)
	harness.Exec(t, c.Host("lb1"), "systemctl", "stop", "haproxy")
	c.run(t, "site.yml").Want(t, 0).WantMentions(t, "missing on db1", "damaged", "started haproxy.service")
	c.wantNothingToDo(t)
	harness.Exec(t, c.Host("lb1"), "systemctl", "stop", "haproxy")
	c.run(t, "site.yml").Want(t, 0).WantMentions(t, "no key of the inventory has changed", "on lb1 are drift")
}

// refuseNewerHosts gives a host the binary of a later release: one that differs, and has that number in its stamp.
func (c checkout) refuseNewerHosts(t *testing.T) {
	harness.Exec(t, c.Host("db2"), "sh", "-ec",
		"cd /usr/libexec/pgrun; cp pgrun new; echo >>new; mv new pgrun; ln -sfn 99.0.0:$(stat -c %s pgrun) release")
	c.run(t, "status").WantMentions(t, "mixed releases", "99.0.0 has set up db2")
	c.run(t, "site.yml").Want(t, harness.ExitRefused).WantMentions(t, "-e downgrade_from=99.0.0")
	c.run(t, "site.yml", "-e", "downgrade_from=99.0.0").Want(t, 0)
	c.wantNothingToDo(t)
}

// switchOverBesideCheck freezes a check while it is connected to all hosts.
func (c checkout) switchOverBesideCheck(t *testing.T) {
	clone := c.copyBy(t, "git clone -q . $to")
	clone.run(t, "site.yml").Want(t, 4).WantMentions(t, "from a colleague", "1 problem")
	c.runShell(t, fmt.Sprintf("cp -r secrets %s; cd %[1]s/secrets; rm app ca.key backups", clone.dir))
	ctx, cancel := context.WithTimeout(t.Context(), harness.Deadline(time.Minute))
	defer cancel()
	check := harness.Prepare(t.Context(), t, "site.yml", "--check", "--output", "json", "-i", c.inventory())
	freeze := sync.OnceFunc(func() {
		_ = check.Cmd.Process.Signal(syscall.SIGSTOP) // it fails only if the check has ended, which SIGCONT shows
		cancel()
	})
	check.Cmd.Stdout = io.MultiWriter(check.Cmd.Stdout, &harness.EventWriter{Do: func(e harness.Event) {
		if e.Event == "play" {
			freeze()
		}
	}})
	before := c.Leader(t)
	check.Start(t)
	<-ctx.Done()
	clone.run(t, "switchover.yml").Want(t, 0)
	harness.Must(t, check.Cmd.Process.Signal(syscall.SIGCONT))
	if r := check.Wait(t); r.Code == 0 || c.Leader(t) == before {
		t.Errorf("the overtaken check exited with %d; the leader was %s, and is %s", r.Code, before.Name, c.Leader(t).Name)
	}
}

func (c checkout) refuseAnotherCA(t *testing.T) {
	fresh := t.TempDir()
	harness.Run(t, "init", filepath.Join(fresh, "inventory.yml")).Want(t, 0)
	other := c.copyBy(t, "cp -r . $to; cd "+fresh+"; cp --parents ca.crt secrets/ca.key $to")
	r := other.run(t, "site.yml").Want(t, harness.ExitRefused).WantMentions(t, "another CA")
	if t.Log(r.Stdout); strings.Contains(r.Output(), "backups of another cluster") {
		t.Error("the refusal has a false cause")
	}
	c.wantNothingToDo(t)
}

// listRevisions asks only a host that came late, after its journald has forgotten everything.
func (c checkout) listRevisions(t *testing.T) {
	harness.Exec(t, c.Host("backup2"), "journalctl", "--rotate", "--vacuum-size=1")
	t.Log(c.run(t, "history", "-l", "backup2").Want(t, 0).WantMentions(t, "revision 1 by", "pgrun 0.", "commit",
		"pgbackrest.keep_days: 14 -> 90", "limited to db", "not finished, and completed by").Stdout)
}

// hideSetting changes an ordinary setting that holds a secret.
func (c checkout) hideSetting(t *testing.T) {
	secrets := map[string]string{"one value": rand.Text(), "another value": rand.Text()}
	var shown string
	for _, secret := range secrets {
		setting := "{postgres: {parameters: {app.jwt: " + secret + "}}}"
		shown += c.run(t, "site.yml", "--diff", "--output", "json", "-e", setting).Want(t, 0).Output()
		harness.AwaitAnswer(t, c.Leader(t), "postgres", "SHOW app.jwt", secret)
	}
	shown += harness.Exec(t, c.Leader(t), "cat", teamRecord)
	harness.Result{Stdout: shown}.WantNoSecrets(t, secrets)
}
