package patroni_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// archiver is a role that keeps the WAL of database hosts.
type archiver struct{}

func (archiver) Validate(*runner.View) {}

func (archiver) Apply(context.Context, *runner.Target) error { return nil }

func (archiver) Claims(v *runner.View) runner.Claims {
	if !v.Host.In("postgres") {
		return runner.Claims{}
	}
	return runner.Claims{Archive: &runner.Archive{Push: "/etc/keep/wal push %p", Get: `/etc/keep/wal get %f "%p"`, Vacant: "/etc/keep/vacant"}}
}

// With --tags, the role patroni may run before the archive program is installed.
func TestArchiveProgramMissing(t *testing.T) {
	c := threeMembers(nil)
	c.Registry = append(c.Registry, runner.Entry{Name: "archiver", New: func() runner.Role { return archiver{} }})
	m := newMachine(t, "db1")
	if _, err := c.Apply(t, "db2", "patroni", m, false); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "/etc/keep/wal is not installed on db2 yet") {
		t.Errorf("without the program: %v", err)
	}
	if _, err := m.Lstat(t.Context(), "/etc/patroni/config.yml"); err == nil {
		t.Error("it was configured")
	}
	m.PutDir("/etc/keep", modules.Root(0o755))
	m.Put("/etc/keep/wal", "")
	if steps, err := c.Apply(t, "db2", "patroni", m, false); err != nil {
		t.Errorf("with it: %v\n%s", err, steps)
	}
}

// In a quiet cluster, WAL would stay on the database hosts until a segment is full.
func TestArchiveGetsWhatIsWrittenSoon(t *testing.T) {
	for section, ours := range map[string]bool{"": true, "parameters: {archive_timeout: 60}": false, "parameters: {archive_timeout: null}": false} {
		c := threeMembers(map[string]string{"postgres": section})
		c.Registry = append(c.Registry, runner.Entry{Name: "archiver", New: func() runner.Role { return archiver{} }})
		m := newMachine(t, "db1")
		m.PutDir("/etc/keep", modules.Root(0o755))
		m.Put("/etc/keep/wal", "")
		if steps, err := c.Apply(t, "db2", "patroni", m, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if own := m.Content("/etc/patroni/config.yml"); strings.Contains(own, "archive_timeout: 5min\n") != ours {
			t.Errorf("%q:\n%s", section, own)
		}
	}
}

// The backup host may be in a file that the operator forgot to pass. WAL that is not archived meanwhile is lost
// permanently.
func TestArchiveEndsOnlyOnPurpose(t *testing.T) {
	for parameters, refused := range map[string]bool{
		"{}": true, "{archive_mode: on}": true, "{archive_command: null}": true, "{archive_command: ''}": true,
		"{archive_mode: off}": false, "{archive_library: basic_archive, archive_command: ''}": false,
		"{archive_command: /bin/true}": false, "{ARCHIVE_COMMAND: cp %p /wal}": false,
	} {
		before, m := archivedCluster(t, 0)
		apply(t, before, "db1", m, false)
		c := threeMembers(map[string]string{"postgres": "parameters: " + parameters})
		target, _ := c.Target(t, "db1", "patroni", m, false)
		checked := c.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		_, applied := c.Apply(t, "db1", "patroni", m, false)
		for _, err := range []error{checked, applied} {
			if runner.IsRefused(err) != refused || err != nil && !strings.Contains(err.Error(), "would stop archiving") {
				t.Errorf("%s: %v, want refused %t", parameters, err, refused)
			}
		}
		if !refused { // the line is needed only once
			apply(t, threeMembers(nil), "db1", m, false)
		}
	}
}
