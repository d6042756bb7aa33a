package pgbackrest_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// On real hosts, replicas followed the timeline of a server that had been promoted by mistake, after it was stopped.
func TestStrayTimeline(t *testing.T) {
	for _, x := range []struct {
		name, timeline, archived string
		stray                    bool
	}{
		{"the leader's", "2", "000000020000000000000009", false},
		{"the leader is new", "3", "000000020000000000000009", false},
		{"another server's", "2", "000000030000000000000009", true},
		{"of the former major version", "1", "", false},
	} {
		c, _, h := restoreFixture(t, "")
		for _, host := range c.Hosts {
			host.Sections["pgbackrest"] = password + "\nschedule: {full: '', diff: '', trial: ''}" // no backup is too old
		}
		runServer(h)
		h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
			body := `{"role":"primary","state":"running","timeline":` + x.timeline + `}`
			if strings.HasSuffix(r.URL, "/cluster") {
				body = `{"members":[{"name":"db1","role":"leader","state":"running"}]}`
			} else if !strings.Contains(r.URL, "10.0.0.11") {
				body = `{"role":"replica","state":"running"}`
			}
			return &modules.Response{Status: 200, Body: []byte(body)}, nil
		})
		has := strings.Replace(full, `"max":"000000010000000000000009"`, `"max":"`+x.archived+`"`, 1)
		if x.archived == "" {
			has = strings.NewReplacer(`"archive":[{`, `"archive":[{"database":{"id":1,"repo-key":1},"id":"16-1","max":"000000050000000000000009"},{`, `"id":"17-1"`, `"id":"17-2"`,
				`{"database":{"id":1,"repo-key":1},"id":"17-1"`, `{"database":{"id":2,"repo-key":1},"id":"17-2"`,
				`"db":[`, `"db":[{"id":1,"repo-key":1,"system-id":7,"version":"16"},`, `{"id":1,"repo-key":1,"system-id":7612345678901234567`, `{"id":2,"repo-key":1,"system-id":7612345678901234567`).Replace(full)
		}
		h.Say(has, "pgbackrest", "info")
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		s.Findings = slices.DeleteFunc(s.Findings, func(f runner.Finding) bool {
			return strings.Contains(f.String(), "run `pgrun backup.yml`")
		})
		faults := append(roletest.Causes(s), roletest.Faults(s)...)
		if reported := strings.Contains(strings.Join(faults, ""),
			"the archive has timeline 3, but the leader db1 is on timeline 2"); err != nil || reported != x.stray ||
			len(faults) > 0 != x.stray {
			t.Errorf("%s: %q, %v", x.name, faults, err)
		}
	}
}

// After all database hosts were replaced, the newest timeline of the archive is the only copy of the last commits.
func TestTimelineOfTheLostClusterIsNotStray(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	for _, host := range c.Hosts {
		host.Sections["pgbackrest"] = password + "\nschedule: {full: '', diff: '', trial: ''}" // no backup is too old
	}
	h.SetUnit(modules.Unit{Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled"})
	h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: 200, Body: []byte(`{"role":"primary","state":"running","timeline":1,"database_system_identifier":"7"}`)}, nil
	})
	h.Say(strings.Replace(full, `"max":"000000010000000000000009"`, `"max":"000000090000000000000009"`, 1), "pgbackrest", "info")
	s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
	if err != nil || len(roletest.Faults(s)) > 0 || len(roletest.Causes(s)) != 1 ||
		!strings.Contains(roletest.Causes(s)[0], "restore.yml -e latest=true") {
		t.Errorf("%q, %q, %v", roletest.Causes(s), roletest.Faults(s), err)
	}
}
