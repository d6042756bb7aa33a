package pgbackrest_test

import (
	"encoding/binary"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestVacant(t *testing.T) {
	c, h := inventory(t, password+"\nshared_folder: /mnt/backups"), machine()
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	a := archiver{t, t.TempDir()}
	a.write("vacant", strings.ReplaceAll(h.Content("/etc/pgbackrest/vacant"), "/var/lib/postgresql/17/orders", a.dir))
	a.write("global/pg_control", string(binary.NativeEndian.AppendUint64(nil, 7612345678901234567)))
	a.write("pgbackrest", "#!/bin/sh\nprintf %s \"$INFO\"\n")
	state := func(code, message string) string {
		return `[{"backup":[],"db":[],"repo":[{"key":1,"status":{"code":` + code + `,"message":"` + message + `"}}]}]`
	}
	for _, x := range []struct {
		name, info, says string
		want             int
	}{
		{"nothing", state("1", "missing stanza path"), "", 0},
		{"its own backups", full, "", 0},
		{"another cluster's", strings.ReplaceAll(full, archivedSystem, "7612345678901234568"), "restore.yml -e latest=true", runner.ArchiveTaken},
		{"another password", state("99", "[FormatError] key/value found outside of section at line 1: \x01\xff"), "cipher_pass", runner.ArchiveTaken},
		{"other hosts", state("99", "[AccessError] raised from remote-0: access denied"), "run site.yml on the backup host too", runner.ArchiveTaken},
		{"no answer", state("99", "[HostConnectError] timeout"), "cannot be read", 1},
		{"no output", "", "cannot be read", 1},
	} {
		cmd := exec.CommandContext(t.Context(), "perl", a.dir+"/vacant")
		cmd.Env = append(os.Environ(), "PATH="+a.dir+":"+os.Getenv("PATH"), "INFO="+x.info)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != x.want || !strings.Contains(string(out), x.says) {
			t.Errorf("%s: %v, want %d\n%s", x.name, err, x.want, out)
		}
	}
}

// A backup host whose disk is not mounted answers that it has nothing.
func TestVacantOnBackupHost(t *testing.T) {
	c, h := inventory(t, password), machine()
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	b := backupHost{t, t.TempDir()}
	b.write("vacant", strings.NewReplacer("/var/lib/postgresql/17/orders/global", b.dir, "'10.0.0.31', 8432", listener(t)).Replace(h.Content("/etc/pgbackrest/vacant")))
	b.write("pg_control", "12345678")
	prepared := strings.Replace(nothing, `1,"message":"missing stanza path"`, `3,"message":"missing stanza data"`, 1)
	for info, vacant := range map[string]bool{nothing: false, prepared: true} {
		b.write("pgbackrest", "#!/bin/sh\necho '"+info+"'\n")
		if out, err := b.try("vacant"); (err == nil) != vacant || strings.Contains(out, "mounted") == vacant {
			t.Errorf("%s: %v\n%s", info, err, out)
		}
	}
}
