package archive

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
)

const (
	archivedSystem = "7612345678901234567"
	// full is pgBackRest's info for a repository with a backup.
	full = `[{"backup":[{"archive":{"start":"000000010000000000000003","stop":"000000010000000000000003"},
"database":{"id":1,"repo-key":1},"error":false,"label":"20261221-010003F"}],
"db":[{"id":1,"repo-key":1,"system-id":` + archivedSystem + `,"version":"17"}],
"name":"orders","repo":[{"key":1,"status":{"code":0,"message":"ok"}}]}]`
)

func repoState(code, message string) string {
	return `[{"backup":[],"db":[],"repo":[{"key":1,"status":{"code":` + code + `,"message":"` + message + `"}}]}]`
}

func TestVacant(t *testing.T) {
	s := newServer(t, 0)
	s.Repositories = []Repository{{Number: 1, Name: "folder"}}
	s.writeFile("global/pg_control", string(binary.NativeEndian.AppendUint64(nil, 7612345678901234567)))
	s.fakeProgram("pgbackrest", "cat info")
	const taken = platform.ArchiveTaken
	for _, x := range []struct {
		name, info, says string
		want             int
	}{
		{"nothing", repoState("1", "missing stanza path"), "", 0},
		{"its own backups", full, "", 0},
		{"another cluster's", strings.ReplaceAll(full, archivedSystem, "7612345678901234568"),
			"If nobody needs them", taken},
		{"another password", repoState("99", "[FormatError] key/value found outside of section at line 1: \x01\xff"),
			"cipher_pass", taken},
		{"other hosts", repoState("99", "[AccessError] raised from remote-0: access denied"),
			"run site.yml on the backup host too", taken},
		{"no answer", repoState("99", "[HostConnectError] timeout"), "cannot be read", 1},
		{"no output", "", "cannot be read", 1},
		{"a certificate", repoState("99", `[CryptoError] unable to load info file\nTLS`), "load info file)\n", 1},
		{"S3", repoState("99", `403\nheaders\n<Message>no such key</Message>`), "directory cannot be read (no such key)\n",
			1},
	} {
		s.writeFile("info", x.info)
		if out, code := s.runHelper("vacant"); code != x.want || !strings.Contains(out, x.says) {
			t.Errorf("%s: %d, want %d\n%s", x.name, code, x.want, out)
		}
	}
}

// A backup host whose disk is not mounted reports an empty repository.
func TestVacantOnBackupHost(t *testing.T) {
	s := newServer(t, 1)
	nothing, prepared := repoState("1", "missing stanza path"), repoState("3", "missing stanza data")
	for info, vacant := range map[string]bool{nothing: false, prepared: true} {
		s.fakeProgram("pgbackrest", "echo '"+info+"'")
		if out, code := s.runHelper("vacant"); (code == 0) != vacant || strings.Contains(out, "mounted") == vacant {
			t.Errorf("%s: %d\n%s", info, code, out)
		}
	}
	s.Repositories[0].Port = closedPort(t)
	if out, code := s.runHelper("vacant"); code != 1 || !strings.Contains(out, "at 127.0.0.1 cannot be read: check that "+
		"it is running") {
		t.Errorf("it is gone: %d\n%s", code, out)
	}
}
