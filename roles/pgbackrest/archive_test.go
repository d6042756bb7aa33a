package pgbackrest_test

import (
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const (
	nothing = `[{"archive":[],"backup":[],"db":[],"name":"orders","repo":[{"key":1,"status":{"code":1,"message":"missing stanza path"}}],"status":{"code":1,"lock":{"backup":{"held":false}}}}]`
	full    = `[{"archive":[{"database":{"id":1,"repo-key":1},"id":"17-1","max":"000000010000000000000009","min":"000000010000000000000001"}],
  "backup":[{"archive":{"start":"000000010000000000000003","stop":"000000010000000000000003"},
  "database":{"id":1,"repo-key":1},"error":false,"info":{"size":32000000},"label":"20261221-010003F",
  "lsn":{"start":"0/3000028"},"timestamp":{"start":1797814803,"stop":1797814820},"type":"full"}],
  "db":[{"id":1,"repo-key":1,"system-id":7612345678901234567,"version":"17"}],"name":"orders","repo":[{"key":1,"status":{"code":0,"message":"ok"}}],"status":{"code":0,"lock":{"backup":{"held":false}}}}]`
)

// The first run creates the repository, checks that WAL arrives, and takes a full backup. A later run does nothing.
func TestArchive(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	state := nothing
	h.Answer(func(modules.Command) (string, error) { return state, nil }, "pgbackrest", "info")
	h.Answer(func(modules.Command) (string, error) {
		state = strings.Replace(full, `"backup":[{`, `"backup":[],"was":[{`, 1)
		return "", nil
	}, "pgbackrest", "stanza-create")
	h.Say("", "pgbackrest", "check")
	h.SetUnit(modules.Unit{Name: "pgrun-backup@full.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "static"})
	h.OnJob("pgrun-backup@full.service", func(string) error {
		state = full
		go func() { // the unit ends when the backup is complete
			time.Sleep(100 * time.Millisecond)
			h.SetUnit(modules.Unit{Name: "pgrun-backup@full.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "static"})
		}()
		return nil
	})
	act := c.Action(t, "backup1", "pgbackrest", "archive")
	for _, want := range []int{3, 0} {
		h.ClearLog()
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := act.Do(t.Context(), target); err != nil || len(steps.Changed()) != want {
			t.Errorf("%v, want %d changes\n%s\n%s", err, want, steps, h.Log())
		}
	}
}

// Check mode works before the first run, when pgBackRest is not installed yet.
func TestArchiveInCheckMode(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	h.Answer(func(modules.Command) (string, error) { return "", fs.ErrNotExist }, "pgbackrest", "info")
	target, steps := c.Target(t, "backup1", "pgbackrest", h, true)
	if err := c.Role(t, "backup1", "pgbackrest").Apply(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	if err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target); err != nil || !strings.Contains(steps.String(), "the repository") {
		t.Errorf("%v\n%s", err, steps)
	}
}

// A configuration change may break archiving, so site.yml checks that WAL still arrives.
func TestArchiveIsChecked(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	h.Put("/etc/pgbackrest/pgbackrest.conf", "repo1-path=/a\n")
	h.Say(full, "pgbackrest", "info")
	for _, x := range []struct {
		name, file string
		code       int
		tried      bool
	}{
		{"not known yet", "", 0, true},
		{"as before", "", 0, false},
		{"another port", "/etc/pgbackrest/pgbackrest.conf", 0, true},
		{"another certificate that nobody trusts", "/etc/ssl/pgrun/pgbackrest.crt", 82, true},
		{"the same again", "", 82, true},
		{"repaired", "", 0, true},
		{"and as before", "", 0, false},
	} {
		if x.file != "" {
			h.Put(x.file, x.name)
		}
		tried := false
		h.Answer(func(modules.Command) (string, error) {
			tried = true
			if x.code != 0 {
				return "", fake.Exit(x.code, "WAL segment was not archived")
			}
			return "", nil
		}, "pgbackrest", "check")
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target)
		if tried != x.tried || (err != nil) != (x.code != 0) || !x.tried && len(steps.Changed()) > 0 {
			t.Errorf("%s: tried %t, %v\n%s", x.name, tried, err, steps)
		}
	}
}

// PostgreSQL archives from its first start. A push that began before the repository existed may last as long as
// `pgbackrest check` waits.
func TestNewRepositoryRetriesArchiveCheck(t *testing.T) {
	for timeouts, fails := range map[int]bool{1: false, 2: true} {
		c, h := newInventory(t, password), newMachine()
		state, checks := nothing, 0
		h.Answer(func(modules.Command) (string, error) { return state, nil }, "pgbackrest", "info")
		h.Answer(func(modules.Command) (string, error) {
			state = full
			return "", nil
		}, "pgbackrest", "stanza-create")
		h.Answer(func(modules.Command) (string, error) {
			if checks++; checks <= timeouts {
				return "", fake.Exit(82, "WAL segment was not archived before the 60000ms timeout")
			}
			return "", nil
		}, "pgbackrest", "check")
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target)
		if (err != nil) != fails {
			t.Errorf("after %d timeouts: %v\n%s", timeouts, err, steps)
		}
	}
}

// A repository that has disappeared is not recreated, since its disk may just be unmounted.
func TestArchiveUnmounted(t *testing.T) {
	for _, x := range []struct {
		mark    string
		refuses bool
	}{
		{"/var/lib/pgbackrest\n", true},
		{"/srv/backups\n", false}, // the operator has since chosen another directory
	} {
		c, h := newInventory(t, password), newMachine()
		h.Put("/etc/pgbackrest/repository-backup1", x.mark)
		h.Say(nothing, "pgbackrest", "info")
		h.Fail(28, "another cluster", "pgbackrest", "stanza-create")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target)
		if got := err != nil && strings.Contains(err.Error(), "mounted"); got != x.refuses {
			t.Errorf("marked %q: %v", x.mark, err)
		}
	}
}

// pgBackRest's errors tell the operator what to do.
func TestArchiveExplains(t *testing.T) {
	for said, want := range map[string]string{
		"2026-12-21 08:00:00.000 P00  ERROR: [028]: backup and archive info files exist but do not match the database": "backups of another cluster",
		"ERROR: [095]: unable to flush": "cipher_pass",
	} {
		c, h := newInventory(t, password), newMachine()
		h.Say(nothing, "pgbackrest", "info")
		code := 28
		if strings.Contains(said, "[095]") {
			code = 95
		}
		h.Fail(code, said, "pgbackrest", "stanza-create")
		act := c.Action(t, "backup1", "pgbackrest", "archive")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := act.Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// An error from the storage is reported as such, and not as "no backups".
func TestStorageRefuses(t *testing.T) {
	for said, want := range map[string]string{
		`[ProtocolError] HTTP request failed with 404 (Not Found):\n*** Request Headers ***:\nhost: s3\n<Error><Code>NoSuchBucket</Code><Message>The &#34;x&#34; does not exist.</Message></Error>`: `the storage refuses the request: The "x" does not exist. (NoSuchBucket)`,
		`[CryptoError] unable to verify certificate presented by 's3'\n    [CryptoError] on 7 retries`:                                                                                              "cannot be read: unable to verify certificate presented by 's3'",
	} {
		c, h := newInventory(t, password), newMachine()
		h.Say(strings.Replace(nothing, `"code":1,"message":"missing stanza path"`, `"code":99,"message":"`+strings.ReplaceAll(said, `"`, `\"`)+`"`, 1), "pgbackrest", "info")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
