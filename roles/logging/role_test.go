package logging_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/logging"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// server is a role with a log of its own.
type server struct{ logs []string }

func (*server) Validate(*runner.View) {}

func (*server) Apply(context.Context, *runner.Target) error { return nil }

func (s *server) Claims(*runner.View) runner.Claims {
	return runner.Claims{Logs: s.logs, LogGroup: "postgres", Units: []string{"patroni.service", "postgresql"}, Doors: []runner.Door{{Purpose: runner.DoorServer}}}
}

func newCluster(section, authority string, logs ...string) roletest.Cluster {
	return roletest.Cluster{
		Registry: runner.Registry{
			{Name: pki.Name, New: pki.New},
			{Name: aptrepo.Name, New: aptrepo.New},
			{Name: "server", Group: "postgres", New: func() runner.Role { return &server{logs} }},
			{Name: logging.Name, New: logging.New, Reads: []string{aptrepo.Name, pki.Name}},
		},
		Hosts: []roletest.Host{{
			Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres"},
			Sections: map[string]string{logging.Name: section, pki.Name: authority},
		}},
	}
}

func newCA(t *testing.T) (section, certificate string) {
	t.Helper()
	text, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	certificate = strconv.Quote(string(text))
	return "{ca_certificate: " + certificate + ", ca_key: " + strconv.Quote(string(key)) + ", members: false}", certificate
}

const logs = "/var/log/postgresql/*.json"

func newMachine() *fake.Host {
	h := fake.New()
	h.Put("/usr/lib/systemd/system/systemd-journald.service", "[Unit]\n")
	h.SetUnit(modules.Unit{Name: "systemd-journald", ActiveState: "active", UnitFileState: "static"})
	h.Offer(
		fake.Package{Name: "logrotate", Version: "3.22.0-1", Units: []string{"logrotate.timer"}},
		fake.Package{Name: "rsyslog", Version: "8.2504.0-1", Units: []string{"rsyslog"}},
		fake.Package{Name: "rsyslog-gnutls", Version: "8.2504.0-1"}, fake.Package{Name: "ca-certificates", Version: "1"},
	)
	h.Say("", "systemctl", "clean")
	return h
}

func applyRole(t *testing.T, c roletest.Cluster, h *fake.Host) *roletest.Steps {
	t.Helper()
	h.ClearLog()
	steps, err := c.Apply(t, "db1", logging.Name, h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return steps
}

// A host that forwards nothing gets a bound for its journal, and no package but logrotate.
func TestJournal(t *testing.T) {
	c, h := newCluster("", "", logs), newMachine()
	roletest.Golden(t, "journal", applyRole(t, c, h).String()+h.Log())
	if steps := applyRole(t, c, h); h.Log() != "" {
		t.Errorf("the second run:\n%s", steps)
	}
}

func TestForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the certificates' dates are in the golden file
		section, _ := newCA(t)
		c, h := newCluster("forward: logs.example.com", section, logs), newMachine()
		roletest.Golden(t, "forward", applyRole(t, c, h).String())
		if steps := applyRole(t, c, h); h.Log() != "" {
			t.Errorf("the second run:\n%s", steps)
		}
		roletest.Golden(t, "removed", applyRole(t, newCluster("", section, logs), h).String())
	})
}

// Under Ubuntu's profile, rsyslogd could not read the file.
func TestTheConfigurationIsCheckedUnconfined(t *testing.T) {
	h := newMachine()
	applyRole(t, newCluster("forward: logs.example.com", "", logs), h)
	if !strings.Contains(h.Log(), "--property=AppArmorProfile=-unconfined -- /usr/sbin/rsyslogd -N1 -f") {
		t.Error(h.Log())
	}
}

// Without the section pki, the host presents no certificate.
func TestCAOfTheReceiver(t *testing.T) {
	_, certificate := newCA(t)
	h := newMachine()
	applyRole(t, newCluster("{forward: 'logs:10514', ca_certificate: "+certificate+"}", "", logs), h)
	roletest.Golden(t, "authority", h.Content("/etc/pgrun-logs.conf"))
}

// An rsyslog that an administrator set up keeps running.
func TestTheSystemsRsyslogStays(t *testing.T) {
	h := newMachine()
	h.Install(fake.Package{Name: "rsyslog", Version: "8.2504.0-1", Units: []string{"rsyslog"}})
	h.SetUnit(modules.Unit{Name: "rsyslog", ActiveState: "active", UnitFileState: "enabled"})
	applyRole(t, newCluster("forward: logs", "", logs), h)
	if strings.Contains(h.Log(), " rsyslog.service") {
		t.Errorf("%s", h.Log())
	}
}

// A run that ended after the installation leaves a service that would start at the next boot.
func TestThePackagesOwnServiceStaysOff(t *testing.T) {
	h := newMachine()
	h.Install(fake.Package{Name: "rsyslog", Version: "8.2504.0-1", Units: []string{"rsyslog"}})
	h.SetUnit(modules.Unit{Name: "rsyslog", ActiveState: "inactive", UnitFileState: "enabled"})
	applyRole(t, newCluster("forward: logs", "", logs), h)
	if unit, err := h.Unit(t.Context(), "rsyslog"); err != nil || unit.UnitFileState != "disabled" {
		t.Errorf("%v: %+v", err, unit)
	}
}

func TestValidate(t *testing.T) {
	for section, want := range map[string]string{
		"":                               "",
		"forward: logs.example.com":      "",
		"forward: 'logs.example.com:99'": "",
		"forward: 10.0.0.9":              "problem: forward: 10.0.0.9 is an address",
		"forward: 'fd00::9'":             "problem: forward: fd00::9 is an address",
		"forward: 'tcp://logs'":          `problem: forward: "tcp://logs" is not the name of a host`,
		"forward: 'logs:x'":              `problem: forward: "x" is not a port`,
		"journal_max_mb: 1":              "problem: journal_max_mb: 1 is too little",
		"queue_max_mb: 0":                "problem: queue_max_mb: 0 MB is too small",
		"ca_certificate: x":              "problem: ca_certificate: contains no PEM certificate",
	} {
		got := strings.Join(newCluster(section, "", logs).Validate(t, "db1", logging.Name).Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%q reports %q, want %q", section, got, want)
		}
	}
	if got := newCluster("forward: logs", "").Validate(t, "db1", logging.Name).Lines(); len(got) != 1 ||
		!strings.HasPrefix(got[0], "warning: forward: PostgreSQL's log is not forwarded") {
		t.Errorf("without a log: %q", got)
	}
}

// A directory of packages that was filled for an earlier release must keep working.
func TestADirectoryWithoutLogrotate(t *testing.T) {
	c, h := newCluster("", "", logs), newMachine()
	c.Hosts[0].Sections[aptrepo.Name] = "{source: folder, path: /srv/debs}"
	if steps := applyRole(t, c, h); strings.Contains(h.Log(), "logrotate") {
		t.Error(steps)
	}
}

func TestAMaskedTimerStays(t *testing.T) {
	h := newMachine()
	h.SetUnit(modules.Unit{Name: "logrotate.timer", LoadState: "masked", UnitFileState: "masked"})
	if steps := applyRole(t, newCluster("", "", logs), h); !strings.Contains(steps.String(), "timer is masked") {
		t.Error(steps)
	}
}
