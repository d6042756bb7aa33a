package pgbackrest_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// On replaced database hosts, a new repository must not get a backup of the empty cluster: a restore would prefer it.
func TestArchivable(t *testing.T) {
	for _, x := range []struct {
		name, info string
		failed     []string
		refused    bool
	}{
		{"a new repository", nothing, nil, false},
		{"its own backups", full, nil, false},
		{"another cluster's", strings.ReplaceAll(full, archivedSystem, "7"), nil, true},
		{"no answer, which must not keep other repositories from their backups", "", nil, false},
		{"a new one in place of one that is dead", nothing, []string{"backup2", "db2"}, false},
		{"a new one without the leader", nothing, []string{"db1"}, false},
		{"a new one with neither the leader nor backup2", nothing, []string{"backup2", "db1"}, true},
		{"the same while no leader answers", nothing, []string{"backup2", "db1"}, true},
		{"a new one without backup2, with --tags", nothing, []string{"backup2"}, true},
		{"a new one with --tags", nothing, nil, false},
		{"one in use with neither the leader nor backup2", full, []string{"backup2", "db1"}, false},
	} {
		c, _, h := restoreFixture(t, "")
		c.Hosts = append(c.Hosts, roletest.Host{Name: "backup2", Address: "10.0.0.32", Groups: []string{"backup"}, Sections: c.Hosts[0].Sections})
		c.Failed, c.Tagged = x.failed, strings.HasSuffix(x.name, "--tags")
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			if !strings.Contains(r.URL, "10.0.0.11") || strings.HasSuffix(x.name, "no leader answers") {
				return nil, syscall.ECONNREFUSED
			}
			return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running","timeline":1,"database_system_identifier":"` + archivedSystem + `"}`)}, nil
		})
		h.Say(x.info, "pgbackrest", "info")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		action := c.Action(t, "backup1", "pgbackrest", "archivable")
		if !action.Wanted(target.View) || !action.Unanimous {
			t.Fatal("its refusal would not end the run")
		}
		if err := action.Do(t.Context(), target); runner.IsRefused(err) != x.refused || err != nil && !strings.Contains(err.Error(), "restore") {
			t.Errorf("%s: %v, want refused %t", x.name, err, x.refused)
		}
	}
}

// In check mode, a restore leaves the empty cluster on new hosts. pgrun must not advise moving the backups away then.
func TestArchiveAfterRestoreInCheckMode(t *testing.T) {
	for _, x := range []struct{ restore, check, refused bool }{{true, true, false}, {true, false, true}, {false, true, true}} {
		c, _, h := restoreFixture(t, "")
		if !x.restore {
			c.Given = nil
		}
		h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
			return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running","database_system_identifier":"7"}`)}, nil
		})
		h.Say(full, "pgbackrest", "info")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, x.check)
		if err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target); runner.IsRefused(err) != x.refused || !x.refused && err != nil {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
