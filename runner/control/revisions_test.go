package control

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
)

func TestARunBeginsWithTheChangedKeys(t *testing.T) {
	c := newCheckout(t, false)
	first := c.readRecord("db1")
	c.edit("4MB", `"4MB"`)
	if r := c.apply(); strings.Contains(r.screen, "CHANGES") {
		t.Errorf("quotes are no change: %s", r.screen)
	}
	c.edit("4MB", "16MB", "cert]", "cert, local all all peer]", "roles: [", "roles: [{name: new}, ",
		"10.0.0.2}", "10.0.0.2, server: {days: 90}}")
	c.write("secrets/app", "second-secret")
	want := []string{
		"CHANGES since revision 1 (", "server.parameters.work_mem 4MB -> 16MB", "server.days 14 (default) -> 90 on db2",
		"server.roles[app].login changed", "server.roles[new] added", "server.rules [...] -> [..., local all all peer]",
	}
	c.runWith("play.yml", Options{Check: true}).wantQuiet(want...)
	if c.readRecord("db1") != first {
		t.Error("a check, or a run without changed keys, has written the record")
	}
	c.apply().wantQuiet(want...)
	if log := c.readLog("db1"); len(log) != 2 || len(log[1].Changes) != 5 || log[1].Outcome != revision.Finished {
		t.Errorf("log: %+v", log)
	}
}

func TestAnOlderCheckoutIsRefused(t *testing.T) {
	for name, change := range map[string]func(checkout){
		"a value":       func(c checkout) { c.edit("4MB", "16MB") },
		"a new key":     func(c checkout) { c.edit("4MB", "4MB, jit: 'off'") },
		"a removed key": func(c checkout) { c.edit("work_mem: 4MB", "") },
		"a new file":    func(c checkout) { c.write("host_vars/db2.yml", "server: {days: 90}") },
		"a secret":      func(c checkout) { c.write("secrets/app", "second-secret") },
	} {
		for _, way := range []string{"without git", "uncommitted", "committed"} {
			t.Run(name+" "+way, func(t *testing.T) {
				newer := newCheckout(t, way != "without git")
				older := newer.copyAll()
				if change(newer); way == "committed" {
					newer.write("README", "so that there is something to commit")
					newer.commit(-time.Minute)
				}
				newer.apply().wantQuiet()
				older.apply().wantRefusal("is older", "revision 2", currentOperator(), newer.dir, "-e revert_revision=2")
				older.apply("revert_revision=1").wantRefusal()
				older.runWith("action.yml", Options{}).wantQuiet()
				older.runWith("play.yml", Options{Check: true, Unattended: true}).wantWarning("is older")
				older.apply("revert_revision=2").wantWarning("accepted")
				older.apply().wantQuiet()
			})
		}
	}
}

func TestAPullDoesNotRenewSecrets(t *testing.T) {
	newer := newCheckout(t, true)
	older := newer.copyAll()
	newer.edit("4MB", "16MB")
	newer.write("secrets/app", "second-secret")
	newer.commit(-time.Minute)
	newer.apply().wantQuiet()
	older.runShell("git pull -q " + newer.dir)
	older.apply().wantRefusal("secrets/app was last modified")
}

func TestAnEditWithoutAPullIsRefused(t *testing.T) {
	newer := newCheckout(t, true)
	older := newer.copyAll()
	newer.edit("4MB", "16MB")
	newer.commit(-time.Minute)
	newer.apply().wantQuiet()
	older.edit("10.2.", "10.3.")
	older.apply().wantRefusal("set: server.parameters.work_mem This run")
}

func TestACommitBehindItsUpstreamIsRefused(t *testing.T) {
	newer := newCheckout(t, true)
	older := newer.cloneShallow()
	newer.edit("4MB", "16MB")
	newer.commit(-time.Minute)
	newer.apply().wantQuiet()
	older.edit("10.2.", "10.3.")
	older.commit(time.Minute)
	older.runShell("git fetch -q")
	older.apply().wantRefusal("fetched but not merged")
}

func TestTagsCoverTheSectionsThatARoleReads(t *testing.T) {
	newer := newCheckout(t, false)
	newer.more = append(newer.more, newer.more[0])
	newer.more[1].Name, newer.more[1].Reads = "reader", []string{"server"}
	newer.write("play.yml", "- {hosts: all, roles: [server, {role: reader, tags: [reader]}]}\n")
	older, tagged := newer.copyAll(), Options{Tags: []string{"reader"}}
	newer.edit("4MB", "16MB")
	newer.runWith("play.yml", tagged).wantQuiet("4MB -> 16MB")
	older.runWith("play.yml", tagged).wantRefusal("work_mem")
	newer.apply().wantQuiet("left unfinished", "4MB -> 16MB")
}

func TestWantedRollbacksAreApplied(t *testing.T) {
	for name, rollBack := range map[string]func(checkout){
		"an old commit in the same directory": func(c checkout) {
			c.runShell("git checkout -q HEAD~")
			c.apply().wantQuiet()
		},
		"an edit elsewhere": func(c checkout) {
			c = c.copyAll()
			c.edit()
			c.apply().wantQuiet()
		},
		"an edit without git": func(c checkout) {
			c = c.copyAll()
			c.runShell("rm -rf .git")
			c.edit()
			c.apply().wantWarning("reverts")
		},
		"a revert that has waited in a queue": func(c checkout) {
			c.edit()
			c.commit(-time.Second * 30)
			c.copyAll().runWith("play.yml", Options{Check: true}).wantQuiet()
			c.cloneShallow().apply().wantWarning("reverts")
		},
		"-e": func(c checkout) { c.copyAll().apply("{server: {parameters: {work_mem: 4MB}}}").wantQuiet() },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t, true)
			older := c.copyAll()
			c.edit("4MB", "16MB")
			c.commit(-time.Minute)
			c.apply().wantQuiet()
			older.cloneShallow().apply().wantRefusal("inventory.yml was last committed")
			if rollBack(c); len(c.readLog("db1")) != 3 {
				t.Error("the rollback is no revision")
			}
		})
	}
}

func TestAValueFromOutsideTheFilesOnlyWarns(t *testing.T) {
	newer := newCheckout(t, false)
	newer.edit("!file secrets/app", "!env APP_LOGIN")
	older := newer.copyAll()
	t.Setenv("APP_LOGIN", "second-secret")
	newer.apply().wantQuiet()
	t.Setenv("APP_LOGIN", "first-secret")
	older.apply().wantWarning("reverts", "server.roles[app].login")
}

func TestRecordsAndPlansHaveNoSecret(t *testing.T) {
	c := newCheckout(t, false)
	settings := []string{
		"4MB", `4MB, copy: x-first-secret, primary_conninfo: "host=a password=hid1", app.signing: hid2, s3-key: hid3,
        archive_command: "curl -u a:hid4 b", proxy: "http://a:hid5@b", pin_password: 424242`,
		"cert]", "ldap ldapbindpasswd=hid6]", "roles: [", "roles: [{name: inline, login: hid7-in-clear}, ",
	}
	var all string
	for _, pairs := range [][]string{settings, nil} {
		c.edit(pairs...)
		r := c.apply()
		r.wantQuiet("server.parameters.app.signing", "server.rules changed")
		all += r.screen + c.readRecord("db1")
	}
	for _, secret := range strings.Fields("first-secret hid1 hid2 hid3 hid4 hid5 hid6 hid7 424242") {
		if strings.Contains(all, secret) {
			t.Errorf("%s can be read", secret)
		}
	}
}

func TestABadRecordOnlyWarns(t *testing.T) {
	path := revision.Path("orders")
	for name, damage := range map[string]func(record string) string{
		"empty":     func(string) string { return "" },
		"binary":    func(string) string { return "\x00\xff\n\x1b[2J" },
		"null":      func(string) string { return "null\nnull\n" },
		"truncated": func(record string) string { return record[:len(record)-20] },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t, false)
			c.machines["db1"].Put(path, damage(c.readRecord("db1")))
			c.apply().wantWarning("damaged")
			c.apply().wantQuiet()
			if got := c.readLog("db1"); len(got) == 0 || got[0].ID != c.readLog("db2")[0].ID {
				t.Errorf("db1 has not got the first revision back: %+v", got)
			}
		})
	}
	c := newCheckout(t, false)
	c.machines["db1"].Delete(path)
	c.machines["db1"].PutDir(path, modules.Root(0o700))
	c.apply().wantWarning("could not write")
}

func TestALimitedRunLeavesTheKeysOfOtherHostsDue(t *testing.T) {
	c := newCheckout(t, false)
	older := c.copyAll()
	c.edit("4MB", "16MB")
	c.runWith("play.yml", Options{Limit: "db2"}).wantQuiet()
	older.apply().wantRefusal("16MB -> 4MB on db2")
	c.apply().wantWarning("did not reach db1", "4MB -> 16MB on db1")
	if c.apply().wantQuiet(); len(c.readLog("db1")) != 3 {
		t.Errorf("db1 lacks a revision: %+v", c.readLog("db1"))
	}
}

func TestRepeatsOfAFailedRunAddNoRevision(t *testing.T) {
	c := newCheckout(t, false)
	c.edit("4MB", "16MB")
	c.fail["db2"] = errors.New("the disk is full")
	c.apply()
	c.apply()
	clear(c.fail)
	c.apply().wantQuiet("left unfinished", "4MB -> 16MB on db2")
	if log := c.readLog("db2"); len(log) != 2 || log[1].Outcome != revision.Failed || log[1].CompletedBy == "" {
		t.Errorf("log: %+v", log)
	}
	if r := c.apply(); strings.Contains(r.screen, "CHANGES") {
		t.Errorf("the key is still due: %s", r.screen)
	}
}

func TestAnOlderReleaseIsRefused(t *testing.T) {
	c := newCheckout(t, false)
	first, log, _ := strings.Cut(c.readRecord("db2"), "\n")
	c.machines["db2"].Put(revision.Path("orders"), strings.ReplaceAll(first, release.Number, "99.0.0")+"\n"+log)
	c.apply().wantRefusal("pgrun 99.0.0", "-e downgrade_from=99.0.0")
	c.runWith("action.yml", Options{}).wantWarning("db2 was set up by pgrun 99.0.0")
	c.apply("downgrade_from=98.0.0").wantRefusal()
	c.apply("downgrade_from=99.0.0").wantWarning("accepted")
	c.apply().wantQuiet()
}
