package startcheck

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const (
	configPath = "/etc/proxy/proxy.yml"
	configText = "# Written by pgrun.\nport: 1\n"
	dropInDir  = "/etc/systemd/system/proxy.service.d/"
)

func setUnit(h *fake.Host, state, atBoot string) {
	h.SetUnit(modules.Unit{Name: "proxy", ActiveState: state, UnitFileState: atBoot})
}

// startProxy returns a running service whose validator would fail if it were asked.
func startProxy() (*fake.Host, *runner.Observer, runner.Action) {
	h := fake.New()
	h.Put("/usr/bin/proxy", "", modules.Root(0o755))
	h.Put(configPath, configText)
	h.Put(dropInDir+"pgrun.conf", "")
	h.Fail(1, "", "sh")
	h.Fail(1, "[NOTICE] (1) : version\n[ALERT]    (1) : config : bad https://secret\n password secret", "haproxy")
	setUnit(h, "active", "enabled")
	s := Service{
		Title: "Proxy", Unit: modules.Service{Name: "proxy", Reload: []string{configPath}}, User: "proxy",
		Program: "/usr/bin/proxy", Config: configPath, Data: []string{"/srv/proxy"},
		IncludeDir: "/etc/proxy/own", IsExecutableRejected: true,
		Parse:     YAML{Required: []string{"port"}, Integers: []string{"port"}}.Parse,
		Validator: modules.Command{Argv: []string{"haproxy", "-c", "-f", configPath}},
	}
	o := &runner.Observer{View: &runner.View{Host: runner.Peer{Name: "lb1"}}, Reader: h}
	return h, o, Action(func(*runner.View) []Checker { return []Checker{s} })
}

func TestObstaclesAreNamed(t *testing.T) {
	for want, damage := range map[string]func(*fake.Host){
		"proxy.yml is missing":       func(h *fake.Host) { h.Delete(configPath) },
		"/usr/bin/proxy is missing":  func(h *fake.Host) { h.Delete("/usr/bin/proxy") },
		"chmod 755 /usr/bin/proxy":   func(h *fake.Host) { h.Put("/usr/bin/proxy", "", modules.Root(0o644)) },
		"proxy cannot read":          func(h *fake.Host) { h.Put(configPath, configText, modules.Root(0o600)) },
		"chmod a+x /etc/proxy`":      func(h *fake.Host) { h.PutDir("/etc/proxy", modules.Root(0o700)) },
		"chown -R proxy: /srv/proxy": func(h *fake.Host) { h.PutDir("/srv/proxy", modules.Root(0o700)) },
		"line 3 is not valid YAML":   func(h *fake.Host) { h.Put(configPath, configText+"a: secret: c\n") },
		"line 3 is not a number":     func(h *fake.Host) { h.Put(configPath, configText+"port: secret\n") },
		"is missing): run `sudo mv":  func(h *fake.Host) { h.Put(configPath, "a: b\n") },
		"(bad ***): run `pgrun site": func(h *fake.Host) { h.Put(configPath, configText+"a: b\n") },
		"needs /opt/x":               func(h *fake.Host) { h.Put(dropInDir+"own.conf", "ExecStartPre=/opt/x -v\n") },
		"is masked":                  func(h *fake.Host) { setUnit(h, "active", "masked") },
		"is disabled":                func(h *fake.Host) { setUnit(h, "active", "disabled") },
		"on lb1 does not start":      func(h *fake.Host) { setUnit(h, "failed", "enabled") },
		"must not be executable":     func(h *fake.Host) { h.Put(configPath, configText, modules.Root(0o755)) },
		"mv /etc/proxy/own/a.yml": func(h *fake.Host) {
			setUnit(h, "failed", "enabled")
			h.Fail(1, "FAILED:\n/etc/proxy/own/a.yml: 4:22: bad", "haproxy")
		},
	} {
		h, o, action := startProxy()
		damage(h)
		found := runner.AllFindings(action.Show(t.Context(), o))
		if len(found) != 1 || !strings.Contains(found[0].String(), want) || strings.Contains(found[0].String(), "secret") {
			t.Errorf("want %q, got %+v", want, found)
		}
	}
}

func TestNoFalseAlarm(t *testing.T) {
	for name, change := range map[string]func(*fake.Host){
		"untouched":          func(*fake.Host) {},
		"stopped on purpose": func(h *fake.Host) { setUnit(h, "inactive", "disabled") },
		"optional program":   func(h *fake.Host) { h.Put(dropInDir+"own.conf", "ExecStartPre=-/opt/x\n") },
		"access by an ACL": func(h *fake.Host) {
			h.PutDir("/etc/proxy", modules.Root(0o750))
			h.Say("", "sh")
		},
	} {
		h, o, action := startProxy()
		change(h)
		if found := runner.AllFindings(action.Show(t.Context(), o)); len(found) > 0 {
			t.Errorf("%s: %s", name, found[0])
		}
	}
}

func TestGateProtectsOnlyARunningService(t *testing.T) {
	h, o, action := startProxy()
	if err := action.Early(t.Context(), o); !runner.IsRefused(err) {
		t.Errorf("the gate did not run the validator: %v", err)
	}
	setUnit(h, "failed", "enabled")
	if err := action.Early(t.Context(), o); err != nil {
		t.Error(err)
	}
}
