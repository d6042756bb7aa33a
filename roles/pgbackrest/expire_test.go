package pgbackrest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/pgbackrest"
	"github.com/pgrun/pgrun/runner"
)

const olderLabel, newerLabel = "20261221-010003F", "20261221-020003F"

// twoFullBackups has a second full backup, in segment 5.
func twoFullBackups() string {
	return strings.Replace(full, `"type":"full"}]`, `"type":"full"},{"archive":{"start":"000000010000000000000005",`+
		`"stop":"000000010000000000000005"},"database":{"id":1,"repo-key":1},"label":"`+newerLabel+`",`+
		`"lsn":{"start":"0/5000028"},"timestamp":{"stop":1797814930},"type":"full"}]`, 1)
}

// newExpiringHost has two full backups. `pgbackrest expire` returns the failures in turn, and then deletes the older.
func newExpiringHost(failures ...error) *fake.Host {
	h := newMachine()
	h.Say(twoFullBackups(), "pgbackrest", "info")
	h.Say(olderLabel+"\n"+newerLabel+"\n", listsBackups()...)
	h.Say("{}", "pgbackrest", "repo-ls", "--stanza=orders", "--repo=1", "--output=json")
	h.Say("", "rm")
	archiveSegments(h, 3, 4, 5, 6)
	h.Say("0000000100000000\n", append(listsBackups()[:5], "archive/orders/17-1")...)
	h.Answer(func(modules.Command) (string, error) {
		if len(failures) > 0 {
			err := failures[0]
			failures = failures[1:]
			return "", err
		}
		h.Say(strings.NewReplacer(olderLabel, newerLabel, "0000000000000003", "0000000000000005",
			"0/3000028", "0/5000028").Replace(full), "pgbackrest", "info")
		return "", nil
	}, "pgbackrest", "expire")
	return h
}

func runExpire(t *testing.T, h *fake.Host, check bool, given ...string) error {
	t.Helper()
	c := newInventory(t, password)
	c.Given = map[string]string{}
	for pair := range slices.Chunk(given, 2) {
		c.Given[pair[0]] = pair[1]
	}
	target, _ := c.Target(t, "backup1", "pgbackrest", h, check)
	return c.Action(t, "backup1", "pgbackrest", "expire").Do(t.Context(), target)
}

func TestExpireOverridesTheRetention(t *testing.T) {
	for want, given := range map[string][]string{
		"--reset-repo1-retention-diff --repo=1 --repo1-retention-archive=1 --set=" + olderLabel:  {"set", olderLabel},
		"--repo1-retention-archive=1 --repo1-retention-full-type=count --repo1-retention-full=1": {"keep_full", "1"},
	} {
		for _, check := range []bool{true, false} {
			h := newExpiringHost()
			if err := runExpire(t, h, check, given...); err != nil || strings.Contains(h.Log(), want) == check {
				t.Errorf("%v, check %t: %v\n%s", given, check, err, h.Log())
			}
		}
	}
}

func TestExpireRefuses(t *testing.T) {
	keepOne := []string{"keep_full", "1"}
	for _, x := range []struct {
		want    string
		given   []string
		prepare func(*fake.Host)
	}{
		{"needs either", nil, func(*fake.Host) {}},
		{"needs either", append(keepOne, "set", olderLabel), func(*fake.Host) {}},
		{"last full backup", []string{"set", olderLabel}, func(h *fake.Host) { h.Say(full, "pgbackrest", "info") }},
		{"newest moment", keepOne, func(h *fake.Host) { h.Say(olderLabel, listsBackups()...) }},
		{"newest moment", []string{"set", newerLabel}, func(h *fake.Host) { archiveSegments(h, 3, 5, 6) }},
		{"taking or deleting", keepOne, func(h *fake.Host) {
			h.Say(strings.Replace(twoFullBackups(), `"held":false`, `"held":true`, 1), "pgbackrest", "info")
		}},
		{"pgrun-backup-trial.service is running", keepOne, func(h *fake.Host) {
			h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", ActiveState: "activating"})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newExpiringHost()
			x.prepare(h)
			err := runExpire(t, h, false, x.given...)
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), x.want) || strings.Contains(h.Log(), " expire ") {
				t.Errorf("%v: %v, want %q\n%s", x.given, err, x.want, h.Log())
			}
		})
	}
}

// Only a full disk lets pgrun delete files itself, and success is what the repository shows.
func TestExpireFails(t *testing.T) {
	for _, x := range []struct {
		failure error
		removes bool
		want    string
	}{
		{fake.Exit(104, "ERROR: [064]: unable to write: [28] No space left on device"), true, "<nil>"},
		{fake.Exit(50, "ERROR: [050]: unable to acquire lock"), false, "unable to acquire lock"},
		{nil, false, "still has the backup " + olderLabel},
	} {
		h := newExpiringHost(x.failure)
		err := runExpire(t, h, false, "keep_full", "1")
		if !strings.Contains(fmt.Sprint(err), x.want) || strings.Contains(h.Log(), "backup/orders/"+newerLabel) ||
			strings.Contains(h.Log(), "/var/lib/pgbackrest/backup/orders/"+olderLabel) != x.removes {
			t.Errorf("%v: %v\n%s", x.failure, err, h.Log())
		}
	}
}

func TestRetentionByCount(t *testing.T) {
	c, h := newInventory(t, password+"\nkeep_full: 3"), newMachine()
	_, err := c.Apply(t, "backup1", "pgbackrest", h, false)
	text := h.Content("/etc/pgbackrest/pgbackrest.conf")
	if err != nil || !strings.Contains(text, "repo1-retention-full-type=count\nrepo1-retention-full=3\n") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestExpireVariables(t *testing.T) {
	action, _ := runner.ActionOf(attach.PgBackRest(pgbackrest.New()), "expire") // as the controller does
	view, _ := newInventory(t, password+storage).View(t, "db1", "pgbackrest")
	for given, isValid := range map[string]bool{
		"repository=s3": true, "repository=folder": false, "keep_full=1": true, "keep_full=0": false, "keep_full=x": false,
		"set=" + olderLabel: true, "set=latest": false, "set=../" + olderLabel: false,
	} {
		name, value, _ := strings.Cut(given, "=")
		i := slices.IndexFunc(action.Takes, func(v runner.Variable) bool { return v.Name == name })
		if err := action.Takes[i].Valid(view, value); (err == nil) != isValid {
			t.Errorf("%s: %v", given, err)
		}
	}
}

func TestExpireBesideDamagedPages(t *testing.T) {
	for _, x := range []struct {
		version, force       string
		damaged              []string
		isRefused, hasOption bool
	}{
		{"2.60.0-1", "", []string{newerLabel}, true, false},
		{"2.55.1-1", "", []string{newerLabel}, true, false},
		{"2.60.0-1", "true", []string{newerLabel}, false, true},
		{"2.55.1-1", "true", []string{newerLabel}, false, false},
		{"2.60.0-1", "", []string{olderLabel, newerLabel}, false, true},
		{"2.60.0-1", "", []string{olderLabel}, false, false},
	} {
		h, info := newExpiringHost(), strings.ReplaceAll(twoFullBackups(), `"error":false,`, "")
		h.Install(fake.Package{Name: "pgbackrest", Version: x.version})
		for _, label := range x.damaged {
			info = strings.Replace(info, `"label":"`+label, `"error":true,"label":"`+label, 1)
		}
		h.Say(info, "pgbackrest", "info")
		err := runExpire(t, h, false, "keep_full", "1", "force", x.force)
		if (err != nil) != x.isRefused || runner.IsRefused(err) != x.isRefused ||
			strings.Contains(h.Log(), " expire ") == x.isRefused || strings.Contains(h.Log(), despite) != x.hasOption {
			t.Errorf("%+v: %v\n%s", x, err, h.Log())
		}
	}
}

// Without a backup host, only the leader has the lock that keeps a backup out.
func TestOneMemberExpires(t *testing.T) {
	for name, x := range map[string]struct {
		leader, repository, want string
		failed                   []string
	}{
		"the leader":                 {leader: "db2", want: "db2"},
		"the first member":           {want: "db1"},
		"the first reachable member": {failed: []string{"db1"}, want: "db2"},
		"an unreachable leader":      {leader: "db2", failed: []string{"db2"}},
		"another repository":         {leader: "db2", repository: "folder"},
	} {
		for _, host := range []string{"db1", "db2"} {
			if slices.Contains(x.failed, host) {
				continue
			}
			c, _, _ := restoreFixture(t, "")
			c.Hosts, c.Failed = newInventory(t, password+storage).Hosts, x.failed
			c.Given = map[string]string{"keep_full": "1", "repository": x.repository}
			h := newExpiringHost()
			h.Handle("GET", "*", refuseConnection)
			if x.leader != "" {
				h.Serve("GET", "https://10.0.0.12:8008/*", 200,
					`{"members":[{"name":"db2","role":"leader","state":"running"}],"role":"primary","state":"running","timeline":1}`)
			}
			target, _ := c.Target(t, host, "pgbackrest", h, false)
			err := c.Action(t, host, "pgbackrest", "expire").Do(t.Context(), target)
			if (err != nil) != slices.Contains(x.failed, x.leader) {
				t.Errorf("%s: %s: %v", name, host, err)
			}
			if expires := strings.Contains(h.Log(), " expire "); expires != (host == x.want) {
				t.Errorf("%s: %s deletes: %t", name, host, expires)
			}
		}
	}
}

// The check runs on all hosts before the first one deletes.
func TestExpireCheckRefusesTheLastFullBackup(t *testing.T) {
	for info, isRefused := range map[string]bool{full: true, twoFullBackups(): false} {
		c, h := newInventory(t, password), newExpiringHost()
		h.Say(info, "pgbackrest", "info")
		c.Given = map[string]string{"set": olderLabel}
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := c.Action(t, "backup1", "pgbackrest", "expirable").Do(t.Context(), target); (err != nil) != isRefused {
			t.Errorf("got %v, want a refusal: %t", err, isRefused)
		}
		if strings.Contains(h.Log(), " expire ") {
			t.Errorf("the check deletes:\n%s", h.Log())
		}
	}
}
