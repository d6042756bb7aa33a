package postgres_test

import (
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestTheServerRunsWithAValue(t *testing.T) {
	const conf, auto = "/data/postgresql.conf", "/data/postgresql.auto.conf"
	line := func(file, text string) []pgserver.Entry {
		return []pgserver.Entry{{File: conf, Name: "work_mem", Text: "1MB"}, {File: file, Name: "Work_Mem", Text: text}}
	}
	memory := pgserver.Setting{Name: "work_mem", Reset: "24576", Shown: "24MB", Source: "configuration file", File: conf}
	waiting := memory
	waiting.PendingRestart = true
	buffers := pgserver.Setting{Name: "wal_buffers", Reset: "512", Shown: "4MB", Default: "-1", Source: "override"}
	chosen := buffers
	chosen.Source = "configuration file"
	refused := line(conf, "24576kB")
	refused[1].Error = "setting could not be applied"
	for _, c := range []struct {
		name string
		live pgserver.Live
		row  pgserver.Setting
		text string
		want bool
	}{
		{"as SHOW has it", pgserver.Live{}, memory, "24MB", true},
		{"without its unit", pgserver.Live{}, memory, "24576", true},
		{"another value", pgserver.Live{Entries: line(conf, "24MB")}, memory, "25MB", false},
		{"as its line has it", pgserver.Live{Entries: line(conf, "24576kB")}, memory, "24576kB", true},
		{"a line that does not count", pgserver.Live{Entries: line(conf, "24MB")}, memory, "1MB", false},
		{"a line that was not loaded yet", pgserver.Live{Entries: line(conf, "25600kB"), Newer: []string{conf}}, memory,
			"25600kB", false},
		{"a line that the server does not take", pgserver.Live{Entries: refused}, memory, "24576kB", false},
		{"a line of another file", pgserver.Live{Entries: line(auto, "25600kB")}, memory, "25600kB", false},
		{"a line that waits for a restart", pgserver.Live{Entries: line(conf, "25600kB")}, waiting, "25600kB", false},
		{"what the server works out", pgserver.Live{}, buffers, "-1", true},
		{"what it would have worked out", pgserver.Live{}, chosen, "-1", false},
	} {
		if got := c.live.Runs(c.row, c.text); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestTheProgramReadsAValue(t *testing.T) {
	h := fake.New()
	h.Answer(fakePostgres(map[string]string{"work_mem": "24576"}), "/bin/postgres")
	for text, want := range map[string]string{"24MB": "24576", "maybe": "maybe"} {
		if value, err := (postgres.Server{Bin: "/bin"}).Value(t.Context(), h, "work_mem", text); err != nil || value != want {
			t.Errorf("%s is %q, %v", text, value, err)
		}
	}
}

func TestServerVersion(t *testing.T) {
	if n, err := pgserver.VersionNumber("17.12-0+deb13u1"); err != nil || n != 170012 {
		t.Errorf("server version %d, %v", n, err)
	}
	if _, err := pgserver.VersionNumber("devel-1"); err == nil {
		t.Error("a word has a server version")
	}
}
