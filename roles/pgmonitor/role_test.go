package pgmonitor_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const password = "a-password-of-24-letters"

// monitoredCluster is a cluster with a monitor host, and others of them where there are names.
func monitoredCluster(t *testing.T, section string, more ...string) roletest.Cluster {
	t.Helper()
	sections := map[string]string{
		pgmonitor.Name: section, "pgbouncer": "password: a-password-of-24-letters", "haproxy": "statistics_password: a-password-of-16",
		"keepalived": "virtual_ips: [10.0.0.30/24]",
	}
	c := roletest.Cluster{Name: "orders", Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}, Sections: sections},
		{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers", "poolers"}, Sections: sections},
		{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}, Sections: sections},
	}}
	for i, name := range more {
		c.Hosts = append(c.Hosts, roletest.Host{Name: name, Address: "10.0.0.5" + strconv.Itoa(i), Groups: []string{"monitor"}, Sections: sections})
	}
	return c
}

// withTLS gives the cluster a CA.
func withTLS(t *testing.T, c roletest.Cluster) roletest.Cluster {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	c.Hosts[0].Sections[pki.Name] = "{members: true, ca_certificate: " + strconv.Quote(string(certificate)) + ", ca_key: " + strconv.Quote(string(key)) + "}"
	return c
}

func bareHost() *fake.Host {
	h := fake.New()
	for _, name := range []string{"node-exporter", "postgres-exporter", "pgbouncer-exporter", "alertmanager"} {
		name = "prometheus-" + name
		h.Offer(fake.Package{Name: name, Version: "1:1.9-1", Units: []string{name}})
	}
	h.Offer(fake.Package{Name: "prometheus", Version: "2.53", Units: []string{"prometheus"}})
	h.AddUser("prometheus", 990, "/var/lib/prometheus", "/usr/sbin/nologin")
	h.Say("--collector.locks   Enable the locks collector (default:\n   enabled).\n --collector.wal Enable the wal collector (default: disabled).", "/usr/bin/prometheus-postgres-exporter", "--help")
	h.Answer(fakeCalendar, "systemd-analyze", "calendar")
	h.Say("", "promtool")
	h.Say("", "amtool")
	for _, address := range []string{"10.0.0.11:9100", "10.0.0.11:9187", "10.0.0.21:9100", "10.0.0.21:9127", "10.0.0.41:9100"} {
		h.Serve("GET", "http://"+address+"/", 200, "")
	}
	return h
}

// Each host gets its exporters, and the monitor host all that it needs to know of the others.
func TestApply(t *testing.T) {
	c := monitoredCluster(t, "{password: "+password+", receivers: {slack: {url: 'https://hooks.example.com/a-secret'}, "+
		"mail: {to: [dba@example.com], from: pgrun@example.com, server: 'mail:25'}}}")
	for _, host := range []string{"db1", "lb1", "mon1"} {
		h := bareHost()
		h.PutDir("/etc/grafana", modules.Root(0o755))
		steps, err := c.Apply(t, host, pgmonitor.Name, h, false)
		if err != nil {
			t.Fatalf("%s: %v\n%s", host, err, steps)
		}
		var text strings.Builder
		for _, name := range []string{
			"/etc/systemd/system/prometheus-node-exporter.service.d/pgrun.conf", "/etc/systemd/system/prometheus-postgres-exporter.service.d/pgrun.conf",
			"/etc/systemd/system/prometheus-pgbouncer-exporter.service.d/pgrun.conf", "/etc/systemd/system/prometheus.service.d/pgrun.conf",
			"/etc/systemd/system/prometheus-alertmanager.service.d/pgrun.conf", "/etc/prometheus/prometheus.yml", "/etc/prometheus/alertmanager.yml",
			"/etc/prometheus/pgrun/exporters.yml", "/etc/prometheus/pgrun/services.yml", "/etc/prometheus/pgrun/alerts.yml",
		} {
			if _, err := h.Lstat(t.Context(), name); err == nil {
				text.WriteString("=== " + name + "\n" + h.Content(name))
			}
		}
		roletest.Golden(t, host, text.String())
		if strings.Contains(steps.String(), password) {
			t.Errorf("%s shows the password:\n%s", host, steps)
		}
		h.ClearLog()
		if steps, err = c.Apply(t, host, pgmonitor.Name, h, false); err != nil || h.Log() != "" {
			t.Errorf("%s, the second run: %v\n%s", host, err, steps)
		}
	}
}

// With certificates, Prometheus verifies its targets.
func TestTargetsWithTLS(t *testing.T) {
	c, h := withTLS(t, monitoredCluster(t, "password: "+password)), bareHost()
	h.Serve("GET", "https://10.0.0.41:9100/", 200, "")
	if steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "mon1-tls", h.Content("/etc/prometheus/prometheus.yml")+h.Content("/etc/prometheus/pgrun/services.yml")+h.Content("/etc/prometheus/pgrun/haproxy.invalid.yml"))
}

// Check mode completes on empty hosts, and changes nothing.
func TestCheckOfBareHosts(t *testing.T) {
	c := withTLS(t, monitoredCluster(t, "password: "+password))
	for _, host := range []string{"db1", "lb1", "mon1"} {
		h := fake.New()
		if steps, err := c.Apply(t, host, pgmonitor.Name, h, true); err != nil || h.Log() != "" {
			t.Errorf("%s: %v\n%s%s", host, err, steps, h.Log())
		}
	}
}

// A cluster without a monitor host has nothing to do with the role, and its services are as
// they were.
func TestWithoutAMonitorHost(t *testing.T) {
	c := monitoredCluster(t, "")
	c.Hosts = c.Hosts[:2]
	for _, host := range []string{"db1", "lb1"} {
		view, _ := c.View(t, host, pgmonitor.Name)
		if runner.Wants(c.Role(t, host, pgmonitor.Name), view) || len(view.Host.Metrics()) > 0 {
			t.Errorf("%s is monitored: %v", host, view.Host.Metrics())
		}
		for _, claims := range view.Host.Claims {
			if claims.Role == pgmonitor.Name && len(claims.Ports)+len(claims.Roles)+len(claims.Rules)+len(claims.Certificates) > 0 {
				t.Errorf("%s: %+v", host, claims)
			}
		}
	}
}

// The monitor hosts get no certificate that gives access to etcd.
func TestMonitorHostsCannotChangeTheLeader(t *testing.T) {
	c := withTLS(t, monitoredCluster(t, "password: "+password))
	view, _ := c.View(t, "mon1", pgmonitor.Name)
	for _, certificate := range view.Host.Certificates() {
		if certificate.Client {
			t.Errorf("%s opens etcd", certificate.Purpose)
		}
	}
	var urls []string
	for _, p := range view.Peers() {
		for _, e := range p.Metrics() {
			urls = append(urls, e.Job+" "+e.Address.String()+" "+strconv.FormatBool(e.Password))
		}
	}
	want := []string{
		"etcd http://10.0.0.11:2381 false", "patroni https://10.0.0.11:8008 false", "node https://10.0.0.11:9100 true", "postgres https://10.0.0.11:9187 true",
		"haproxy https://10.0.0.21:7000 false", "node https://10.0.0.21:9100 true", "pgbouncer https://10.0.0.21:9127 true", "node https://10.0.0.41:9100 true",
	}
	if !slices.Equal(urls, want) {
		t.Errorf("got:\n%s", strings.Join(urls, "\n"))
	}
}

// Two Alertmanagers form a cluster.
func TestTwoMonitorHosts(t *testing.T) {
	view, _ := monitoredCluster(t, "password: "+password, "mon2").View(t, "mon1", pgmonitor.Name)
	var open []string
	for _, p := range view.Host.Ports() {
		if p.Number == 9094 {
			open = append(open, p.Protocol+" to "+strings.Join(p.Groups, ","))
		}
	}
	if !slices.Equal(open, []string{" to monitor"}) {
		t.Errorf("port 9094: %q", open)
	}
}

// A Prometheus that pgrun did not set up is left running.
func TestForeignPrometheus(t *testing.T) {
	h := bareHost()
	h.Put("/etc/prometheus/prometheus.yml", "global: {}\n")
	steps, err := monitoredCluster(t, "password: "+password).Apply(t, "mon1", pgmonitor.Name, h, false)
	if !runner.IsRefused(err) || h.Log() != "" {
		t.Errorf("%v\n%s", err, steps)
	}
}

// An edited dashboard is kept, with a warning.
func TestEditedDashboard(t *testing.T) {
	const path = "/etc/grafana/pgrun/hosts.json"
	c, h := monitoredCluster(t, "password: "+password), bareHost()
	h.PutDir("/etc/grafana", modules.Root(0o755))
	if steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	edited := strings.Replace(h.Content(path), "Processors busy", "CPU", 1)
	h.Put(path, edited)
	steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false)
	if err != nil || h.Content(path) != edited || !strings.Contains(strings.Join(steps.Warnings(), "\n"), "somebody has edited "+path) {
		t.Errorf("%v %q", err, steps.Warnings())
	}
}

// Anybody can log in to a new Grafana, so it never runs where others reach it.
func TestGrafanaListensOnLocalhostOnly(t *testing.T) {
	c, h := monitoredCluster(t, "{grafana: true, password: "+password+"}"), bareHost()
	h.Offer(fake.Package{Name: "grafana", Version: "11.0", Units: []string{"grafana-server"}})
	steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	const dropIn = "/etc/systemd/system/grafana-server.service.d/pgrun.conf"
	if text := h.Content(dropIn); !strings.Contains(text, "\nEnvironment=GF_SERVER_HTTP_ADDR=127.0.0.1\n") {
		t.Errorf("%s", text)
	}
	text := steps.String()
	if written, installed := strings.Index(text, dropIn), strings.Index(text, "packages grafana"); written < 0 || installed < written {
		t.Errorf("the drop-in does not come before the package:\n%s", text)
	}
	h.ClearLog()
	if steps, err = c.Apply(t, "mon1", pgmonitor.Name, h, false); err != nil || h.Log() != "" {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

// What the role has installed is held, so its own action upgrades it, and the new program runs.
func TestUpgrade(t *testing.T) {
	c, h := monitoredCluster(t, "password: "+password), bareHost()
	if steps, err := c.Apply(t, "lb1", pgmonitor.Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	h.Offer(fake.Package{Name: "prometheus-node-exporter", Version: "1:2.0-1", Units: []string{"prometheus-node-exporter"},
		Files: map[string]string{"/var/lib/dpkg/info/prometheus-node-exporter.md5sums": "2.0"}})
	h.ClearLog()
	target, steps := c.Target(t, "lb1", pgmonitor.Name, h, false)
	if err := c.Action(t, "lb1", pgmonitor.Name, "upgrade").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if log := h.Log(); !strings.Contains(log, "job restart prometheus-node-exporter.service") || strings.Contains(log, "job restart prometheus-pgbouncer-exporter") {
		t.Errorf("%s", log)
	}
}

// Ubuntu 22.04 has version 1.3, and Debian 12 the first with the new flag.
func TestFlagOfTheHostsExporter(t *testing.T) {
	const name = "prometheus-node-exporter"
	for version, want := range map[string]string{
		"1.3.1-1ubuntu0.22.04.2": " --web.config=", "1.5.0-1+b6": " --web.config.file=",
		"1.10.2-1": " --web.config.file=",
	} {
		h := bareHost()
		h.Offer(fake.Package{Name: name, Version: version, Units: []string{name}})
		if steps, err := monitoredCluster(t, "password: "+password).Apply(t, "lb1", pgmonitor.Name, h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if text := h.Content("/etc/systemd/system/" + name + ".service.d/pgrun.conf"); !strings.Contains(text, want) {
			t.Errorf("%s:\n%s", version, text)
		}
	}
}
