package pgbackrest_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A changed password would make the repository unreadable and break archiving. It is refused before anything is
// changed.
func TestAnotherPassword(t *testing.T) {
	const other = "cipher_pass: another one of many characters"
	crypto := strings.Replace(nothing, `"code":1,"message":"missing stanza path"`, `"code":99,"message":"[CryptoError] cipher header invalid"`, 1)
	for _, x := range []struct {
		name, host, before, now, info string
		made, refuses                 bool
	}{
		{"a backup host", "backup1", password, other, full, true, true},
		{"no password any more", "backup1", password, "encrypt: false", full, true, true},
		{"none before", "backup1", "encrypt: false", password, full, true, true},
		{"a leader", "db1", password + "\nshared_folder: /backups", other + "\nshared_folder: /backups", full, true, true},
		{"the same", "backup1", password, password, full, true, false},
		{"no repository yet", "backup1", password, other, nothing, false, false},
		{"another folder", "backup1", password, other + "\nfolder: /srv/backups", full, true, false},
		{"the former one was wrong", "backup1", other, password, crypto, true, false},
	} {
		c, h := newInventory(t, x.before), newMachine()
		h.Say(x.info, "pgbackrest", "info")
		if steps, err := c.Apply(t, x.host, "pgbackrest", h, false); err != nil {
			t.Fatalf("%s: %v\n%s", x.name, err, steps)
		}
		if x.made {
			name, place := "backup1", "/var/lib/pgbackrest\n"
			if x.host == "db1" {
				name, place = "folder", "/backups\n"
			}
			h.Put("/etc/pgbackrest/repository-"+name, place)
		}
		for i := range c.Hosts {
			c.Hosts[i].Sections["pgbackrest"] = x.now
		}
		target, _ := c.Target(t, x.host, "pgbackrest", h, false)
		err := runCheckAction(t, c, x.host, target)
		if runner.IsRefused(err) != x.refuses || !x.refuses && err != nil || x.refuses && !strings.Contains(err.Error(), "cipher_pass") {
			t.Errorf("%s: %v, want refused %t", x.name, err, x.refuses)
		}
	}
}

// Only another backup host can verify the repositories' password, so a new one is not set up without it.
func TestNewBackupHostWithLimit(t *testing.T) {
	for _, x := range []struct {
		name          string
		others        []string
		without, gone []string
		made, refused bool
	}{
		{"all hosts", []string{"backup2"}, nil, nil, false, false},
		{"the other one is left out", []string{"backup2"}, []string{"db1", "backup2"}, nil, false, true},
		{"the other one is dead", []string{"backup2"}, nil, []string{"backup2"}, false, true},
		{"with the other one", []string{"backup2"}, []string{"db1", "db2"}, nil, false, false},
		{"one of two others is dead, one left out", []string{"backup2", "backup3"}, []string{"backup2"}, []string{"backup3"}, false, true},
		{"one of two others is left out", []string{"backup2", "backup3"}, []string{"backup2"}, nil, false, false},
		{"the only one", nil, []string{"db1", "db2"}, nil, false, false},
		{"it has its repository", []string{"backup2"}, []string{"backup2"}, nil, true, false},
	} {
		c, h := newInventory(t, password), newMachine()
		for i, name := range x.others {
			c.Hosts = append(c.Hosts, roletest.Host{Name: name, Address: fmt.Sprint("10.0.0.", 32+i), Groups: []string{"backup"}, Sections: c.Hosts[0].Sections})
		}
		c.LeftOut, c.Failed = x.without, x.gone
		if x.made {
			h.Put("/etc/pgbackrest/repository-backup1", "/var/lib/pgbackrest\n")
			for _, dir := range []string{"", "/backup", "/backup/orders"} {
				h.PutDir("/var/lib/pgbackrest"+dir, modules.Attributes{Owner: "postgres", Mode: 0o750})
			}
		}
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := runCheckAction(t, c, "backup1", target); runner.IsRefused(err) != x.refused || err != nil &&
			!strings.Contains(err.Error(), target.ExplainLeftOut(x.others...)) {
			t.Errorf("%s: %v, want refused %t", x.name, err, x.refused)
		}
	}
}

// The first backup host also backs up to S3. Its own repository must not be created with a different password.
func TestNewBackupHostBesideS3(t *testing.T) {
	for info, refused := range map[string]bool{asSecondRepo(wrongPassword()): true, asSecondRepo(full): false} {
		c, h := newInventory(t, password+storage), newMachine()
		c.Hosts = append(c.Hosts, roletest.Host{Name: "backup1", Address: "10.0.0.31", Groups: []string{"backup"}, Sections: c.Hosts[0].Sections})
		c.LeftOut = []string{"db1", "db2"}
		h.Say(info, "pgbackrest", "info")
		if _, err := c.Apply(t, "backup1", "pgbackrest", h, false); runner.IsRefused(err) != refused || !refused && err != nil {
			t.Errorf("%v, want refused %t", err, refused)
		}
	}
}

const oldSecret, newSecret = "a password of many characters", "another one of many characters"

func storageWith(secret string) string {
	return strings.Replace(storage, "{", "{cipher_pass: "+secret+", ", 1)
}

// withBackupHosts returns the database hosts of c and the named backup hosts, all with one section.
func withBackupHosts(c roletest.Cluster, section string, names ...string) roletest.Cluster {
	c.Hosts = c.Hosts[:2:2]
	for _, h := range c.Hosts {
		h.Sections["pgbackrest"] = section
	}
	for _, name := range names {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: name, Address: "10.0.0.3" + name[len(name)-1:], Groups: []string{"backup"}, Sections: c.Hosts[0].Sections,
		})
	}
	return c
}

// A password belongs to a location, whose number changes when backup1 leaves. No diff shows a retired password.
func TestPasswordsOfRepositories(t *testing.T) {
	mixed := another + storageWith(oldSecret)
	for _, x := range []struct{ name, host, before, now, want, refusal string }{
		{"S3 keeps the old one", "db1", password + storage, mixed, "repo2-cipher-pass=" + oldSecret, ""},
		{"S3 would get the new one", "db1", mixed, another + storage, "", "in pgbackrest.s3.cipher_pass"},
		{"S3 leaves", "db1", mixed, another, "repo1-host=10.0.0.32", ""},
		{"S3 moves", "db1", mixed, another + strings.Replace(storage, "{", "{folder: /new, ", 1),
			"repo2-cipher-pass=" + newSecret, ""},
		{"the host takes over S3", "backup2", mixed, mixed, "repo2-cipher-pass=" + oldSecret, ""},
		{"the host keeps its own", "backup2", mixed, mixed, "repo1-cipher-pass=" + newSecret, ""},
		{"the host would get that of S3", "backup2", mixed, password + storage, "", "of the host backup2"},
	} {
		c, h := withBackupHosts(newInventory(t, password), x.before, "backup1", "backup2"), newMachine()
		first, err := c.Apply(t, x.host, "pgbackrest", h, false)
		if err != nil {
			t.Fatalf("%s: %v", x.name, err)
		}
		key := map[string]string{"backup2": `key":2`, "db1": `key":3`}[x.host]
		h.Say(strings.ReplaceAll(full, `key":1`, key), "pgbackrest", "info")
		second, err := withBackupHosts(c, x.now, "backup2").Apply(t, x.host, "pgbackrest", h, false)
		if (err != nil) != (x.refusal != "") || !strings.Contains(fmt.Sprint(err), x.refusal) {
			t.Errorf("%s: %v, want %q", x.name, err, x.refusal)
		}
		if text := h.Content("/etc/pgbackrest/pgbackrest.conf"); !strings.Contains(text, x.want) {
			t.Errorf("%s: no %s in\n%s", x.name, x.want, text)
		}
		if shown := first.String() + second.String(); strings.Contains(shown, "many characters") {
			t.Errorf("%s: a password is shown:\n%s", x.name, shown)
		}
	}
}

// The host's own repository is readable either way, and says nothing about the password of S3.
func TestOneOfTwoPasswordsChanges(t *testing.T) {
	for info, isRefused := range map[string]bool{full: true, noAnswer(): true, wrongPassword(): false} {
		c, h := withBackupHosts(newInventory(t, password), password+storage, "backup1"), newMachine()
		if _, err := c.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
			t.Fatal(err)
		}
		h.Put("/etc/pgbackrest/repository-backup1", "/var/lib/pgbackrest\n")
		h.Put("/etc/pgbackrest/repository-s3", "s3://orders/pgbackrest\n")
		h.Say(asSecondRepo(info), "pgbackrest", "info")
		_, err := withBackupHosts(c, password+storageWith(newSecret), "backup1").Apply(t, "backup1", "pgbackrest", h, false)
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "in S3 could no longer be read") {
			t.Errorf("%v, want refused %t", err, isRefused)
		}
	}
}

func TestPasswordOfPartnersBucket(t *testing.T) {
	for section, want := range map[string]string{
		password + storage:     oldSecret,
		storageWith(newSecret): newSecret,
		storageWith(newSecret + ", partner_cipher_pass: " + oldSecret): oldSecret,
	} {
		c, h := newInventory(t, section), newMachine()
		c.Watch.Partner = &runner.Watched{Name: "paris", Hosts: []runner.Peer{{
			Name: "db3", Groups: []string{"postgres"},
			Told: map[string]json.RawMessage{"pgbackrest": []byte(`{"bucket": {"Bucket": "paris"}}`)},
		}}}
		_, err := c.Apply(t, "db1", "pgbackrest", h, false)
		if text := h.Content(archive.SourceConfig); err != nil || !strings.Contains(text, "repo1-cipher-pass="+want) {
			t.Errorf("%s: %v\n%s", section, err, text)
		}
	}
}
