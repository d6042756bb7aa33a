package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestValidate(t *testing.T) {
	for _, c := range []struct {
		name, section, want string
	}{
		{"defaults", "", ""},
		{"ports left out", "replicas_port: 0\nsynchronous_port: 0\nasynchronous_port: 0", ""},
		{"two addresses", "bind: [10.0.0.101, 'fd00::1']", ""},
		{"no address", "bind: []", "problem: bind: is empty"},
		{"a name to bind", "bind: [lb1]", `problem: bind[0]: "lb1" is neither an IP address nor *`},
		{"a zone", "bind: ['fe80::1%eth0']", "problem: bind[0]:"},
		{"* and another", "bind: ['*', 10.0.0.1]", "problem: bind[0]: \"*\" already covers all addresses"},
		{"a line to bind", "bind: [\"*:80\\nlisten x\"]", "problem: bind[0]:"},
		{"no writes", "writes_port: 0", "problem: writes_port: 0 is not a TCP port"},
		{"a port too far", "replicas_port: 65536", "problem: replicas_port: 65536 is not a TCP port"},
		{"one port twice", "replicas_port: 5000", "problem: replicas_port: 5000 is the port of HAProxy for writes (haproxy.writes_port) on this host too"},
		{"metrics for all", "metrics_networks: [10.0.0.0/8, '::/0']", "warning: metrics_networks[1]: ::/0 lets everybody"},
		{"a user with a space", "statistics_user: a b", "problem: statistics_user:"},
		{"a lag with a query", "max_lag: 1MB&tag_x=y", "problem: max_lag:"},
		{"a lag in MiB", "max_lag: 1MiB", "problem: max_lag:"},
		{"no limit to the lag", "max_lag: ''", ""},
		{"more clients than ports", "max_connections: 50001", "problem: max_connections: 50001 is out of range"},
		{"hardly any client", "max_connections: 1", "problem: max_connections: 1 is out of range"},
		{"no time", "idle_timeout: 0s", "problem: idle_timeout: 0s is out of range"},
		{"a version with an option", "version: '1 --force'", "problem: version:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(newCluster(c.section, "").Validate(t, "lb1", "haproxy").Lines(), "\n")
			if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
				t.Errorf("reports %q, want %q", got, c.want)
			}
		})
	}
}

func TestPassword(t *testing.T) {
	for password, want := range map[string]string{
		"":         "problem: statistics_password: is missing",
		"a'b":      "problem: statistics_password: contains a single quote",
		"a\nb":     "problem: statistics_password: contains a single quote or a control character",
		"1234567":  "problem: statistics_password: has 7 bytes and needs at least 8",
		`a  b c \`: "",
	} {
		c := newCluster("", "")
		c.Registry = newRegistry(password)
		problems := c.Validate(t, "lb1", "haproxy")
		if len(problems.Lines()) == 0 {
			var v *runner.View
			v, problems = c.View(t, "lb1", "haproxy")
			c.Role(t, "lb1", "haproxy").(runner.SecretValidator).ValidateSecrets(v)
		}
		got := strings.Join(problems.Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("the password %q: reports %q, want %q", password, got, want)
		}
	}
}

// A pooler beside the server reads the section, and has no statistics page.
func TestNoPasswordWhereHAProxyDoesNotRun(t *testing.T) {
	c := newCluster("", "", "")
	c.Registry = newRegistry("")
	for host, want := range map[string]int{"db1": 0, "lb1": 1} {
		v, _ := c.View(t, host, "haproxy")
		c.Role(t, host, "haproxy").(runner.SecretValidator).ValidateSecrets(v)
		if got := c.Validate(t, host, "haproxy").Lines(); len(got) != want {
			t.Errorf("%s: %q", host, got)
		}
	}
}

func TestValidateLooksAtTheDatabases(t *testing.T) {
	for _, c := range []struct {
		name      string
		databases []string
		want      string
	}{
		{"none", nil, "warning: : the cluster main has no host in the group postgres"},
		{"two presets", []string{"rto: fast", "rto: safe"}, ""},
		{"an unknown preset", []string{"rto: soon"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(newCluster("", c.databases...).Validate(t, "lb1", "haproxy").Lines(), "\n")
			if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
				t.Errorf("reports %q, want %q", got, c.want)
			}
		})
	}
}

// The role patroni checks its own section; a run of the balancer alone lacks that
// check.
func TestAWrongPresetEndsTheRun(t *testing.T) {
	for want, databases := range map[string][]string{
		"patroni.rto of db1 is fast and that of db2 is safe":  {"rto: fast", "rto: safe"},
		`patroni.rto of db1 is "soon", which is not a preset`: {"rto: soon"},
	} {
		b := newBalancer()
		_, err := newCluster("", databases...).Apply(t, "lb1", "haproxy", b, false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if log := b.Log(); log != "" {
			t.Errorf("before that it changed:\n%s", log)
		}
	}
}
