package pgbackrest_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	storage  = "\ns3: {bucket: orders, endpoint: s3.example.com, region: eu, key: the key of S3, key_secret: the secret of it}"
	another  = "cipher_pass: another one of many characters"
	replaced = `"code":1,"message":"missing stanza path"`
)

// wrongPassword and noAnswer return pgBackRest's status output for a repository.
func wrongPassword() string {
	return strings.Replace(nothing, replaced, `"code":99,"message":"[CryptoError] cipher header invalid"`, 1)
}

// undecryptedInfo returns pgBackRest's output without a password, which quotes the raw first line of the file.
func undecryptedInfo() string {
	return strings.Replace(nothing, replaced, `"code":99,"message":"[FormatError] unable to load info file '/backup.info' or '/backup.info.copy':\nFormatError: key/value found outside of section at line 1: Salted__`+"\x01\xff"+`"`, 1)
}

func noAnswer() string {
	return strings.Replace(nothing, replaced, `"code":99,"message":"[HostConnectError] timeout connecting to 's3.example.com:443'"`, 1)
}

// runCheckAction runs the check action if a real run would.
func runCheckAction(t *testing.T, c roletest.Cluster, host string, target *runner.Target) error {
	t.Helper()
	action := c.Action(t, host, "pgbackrest", "check")
	if !action.Wanted(target.View) {
		return nil
	}
	return action.Do(t.Context(), target)
}

// asSecondRepo applies a status to the second repository, while the first one responds normally.
func asSecondRepo(info string) string {
	return strings.Replace(strings.ReplaceAll(info, `"key":1`, `"key":2`), `"repo":[`, `"repo":[{"key":1,"status":{"code":0,"message":"ok"}},`, 1)
}

// A replica has no marker for a repository in S3, and --limit may exclude the hosts that have one. So it tests whether
// the old password opens the repository.
func TestAnotherPasswordOnAReplica(t *testing.T) {
	for _, x := range []struct {
		name, before, now string
		info              string // with the old password
		more              string // a backup host, which has the first repository
		without, refusal  string
	}{
		{"--limit", password + storage, another + storage, full, "", "db1", "cannot change"},
		{"--local, or db1 is gone", password + storage, another + storage, full, "", "", "cannot change"},
		{"no longer encrypted", password + storage, "encrypt: false" + storage, full, "", "db1", "cannot change"},
		{"a shared folder", password + "\nshared_folder: /backups", another + "\nshared_folder: /backups", full, "", "db1", "cannot change"},
		{"beside a backup host", password + storage, another + storage, asSecondRepo(full), "backup1", "db1",
			"cannot change"},
		{"the backup host is a new one", password + storage, another + storage, asSecondRepo(full), "backup1", "",
			"cannot change"},
		{"no answer, and --limit", password + storage, another + storage, noAnswer(), "", "db1",
			"pgrun cannot check whether"},
		{"no answer, and db1 is gone", password + storage, another + storage, noAnswer(), "", "",
			"pgrun cannot check whether"},
		{"no answer, and the backup host is a new one", password + storage, another + storage, asSecondRepo(noAnswer()),
			"backup1", "", "pgrun cannot check whether"},
		{"it joined with a wrong one", another + storage, password + storage, wrongPassword(), "", "db1", ""},
		{"it joined without one", "encrypt: false" + storage, password + storage, undecryptedInfo(), "", "db1", ""},
		{"the same beside a backup host", another + storage, password + storage, asSecondRepo(wrongPassword()), "backup1",
			"db1", ""},
		{"nothing is archived yet", password + storage, another + storage, nothing, "", "db1", ""},
		{"another bucket", password + storage, another + strings.Replace(storage, "orders", "other", 1), full, "", "db1", ""},
		{"the same", password + storage, password + storage, full, "", "db1", ""},
		{"only a backup host has it", password, another, full, "", "db1", ""},
	} {
		c, h := newInventory(t, x.before), newMachine()
		if x.more != "" {
			c.Hosts = append(c.Hosts, roletest.Host{Name: x.more, Address: "10.0.0.31", Groups: []string{"backup"}, Sections: map[string]string{"pki": c.Hosts[0].Sections["pki"], "pgbackrest": x.before}})
		}
		if steps, err := c.Apply(t, "db2", "pgbackrest", h, false); err != nil {
			t.Fatalf("%s: %v\n%s", x.name, err, steps)
		}
		h.Say(x.info, "pgbackrest", "info")
		for i := range c.Hosts {
			c.Hosts[i].Sections["pgbackrest"] = x.now
		}
		if x.without != "" {
			c.LeftOut = []string{x.without}
		}
		target, _ := c.Target(t, "db2", "pgbackrest", h, true)
		err := runCheckAction(t, c, "db2", target)
		if runner.IsRefused(err) != (x.refusal != "") || err != nil && !strings.Contains(err.Error(), x.refusal) {
			t.Errorf("%s: %v, want %q", x.name, err, x.refusal)
		}
		former := h.Content("/etc/pgbackrest/pgbackrest.conf")
		if _, err := c.Apply(t, "db2", "pgbackrest", h, false); x.refusal != "" && (!runner.IsRefused(err) || h.Content("/etc/pgbackrest/pgbackrest.conf") != former) {
			t.Errorf("%s: a playbook without checks overwrites the password: %v", x.name, err)
		}
	}
}

// A new host can join with --limit only if it has the right password. It can test that only after pgBackRest is
// installed. A second run with the same wrong password is refused again.
func TestAnotherPasswordOnANewHost(t *testing.T) {
	for _, x := range []struct {
		name, info, without string
		refused             bool
	}{
		{"the right one", full, "db1", false},
		{"a wrong one", wrongPassword(), "db1", true},
		{"none, and there is one", undecryptedInfo(), "db1", true},
		{"no answer", noAnswer(), "db1", false},
		{"nothing is archived yet", nothing, "db1", false},
		{"all hosts, which say it themselves", wrongPassword(), "", false},
	} {
		c, h := newInventory(t, password+storage), newMachine()
		if x.without != "" {
			c.LeftOut = []string{x.without}
		}
		h.Say(x.info, "pgbackrest", "info")
		for run := range 2 {
			target, _ := c.Target(t, "db2", "pgbackrest", h, false)
			if err := runCheckAction(t, c, "db2", target); err != nil {
				t.Errorf("%s, run %d: %v", x.name, run+1, err)
			}
			if _, err := c.Apply(t, "db2", "pgbackrest", h, false); runner.IsRefused(err) != x.refused || !x.refused && err != nil {
				t.Errorf("%s, run %d: %v, want refused %t", x.name, run+1, err, x.refused)
			}
		}
	}
}
