package pgmonitor_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

func TestValidate(t *testing.T) {
	const told = "receivers: {webhook: {url: 'https://alerts.example.com'}}"
	for section, want := range map[string]string{
		"password: p, " + told: "",
		told:                   "problem: password: is missing",
		"password: p":          "warning: receivers: is empty",
		"password: p, retention_days: 0, " + told:                                         "problem: retention_days: 0 is out of range",
		"password: p, retention_max_gb: 0, " + told:                                       "problem: retention_max_gb: 0 is too little",
		"password: p, scrape_interval: 10m, " + told:                                      "problem: scrape_interval: 10m0s is out of range",
		"password: p, backup_max_age: 1m, " + told:                                        "problem: backup_max_age: 1m0s is out of range",
		"password: p, node_port: 9090, " + told:                                           "problem: prometheus_port: 9090 is the port of the host's exporter",
		"password: p, receivers: {pagerduty: {}}":                                         "problem: receivers.pagerduty.routing_key: is missing",
		"password: p, receivers: {slack: {}}":                                             "problem: receivers.slack.url: is missing",
		"password: p, receivers: {webhook: {}}":                                           "problem: receivers.webhook.url: is missing",
		"password: p, receivers: {mail: {to: [a@b], from: a@b, server: 'c:25', user: a}}": "problem: receivers.mail.password: is missing",
		"password: p, receivers: {mail: {to: [a], from: b, server: c}}": `problem: receivers.mail.to[0]: ` +
			`"a" is not a single email address: use the form dba@example.com
problem: receivers.mail.from: "b" is not an email address: use the form pgrun@example.com
problem: receivers.mail.server: "c" is not a host and port`,
	} {
		got := strings.Join(monitoredCluster(t, "{"+section+"}").Validate(t, "mon1", pgmonitor.Name).Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%s reports\n%s\nwant\n%s", section, got, want)
		}
	}
}

// A host that is only watched needs no receivers.
func TestValidateAWatchedHost(t *testing.T) {
	if got := monitoredCluster(t, "password: p").Validate(t, "db1", pgmonitor.Name).Lines(); len(got) > 0 {
		t.Errorf("%q", got)
	}
}

// The address of a webhook may have a token in it.
func TestValidateSecrets(t *testing.T) {
	for url, want := range map[string]string{
		"https://alerts.example.com/a-token": "",
		"alerts.example.com/a-token":         "problem: receivers.webhook.url: is not a valid URL",
		"http://alerts.example.com/a-token":  "warning: receivers.webhook.url: the token crosses the network unencrypted",
	} {
		c := monitoredCluster(t, "{password: "+password+", receivers: {webhook: {url: '"+url+"', token: a-token}}}")
		view, problems := c.View(t, "mon1", pgmonitor.Name)
		c.Role(t, "mon1", pgmonitor.Name).(runner.SecretValidator).ValidateSecrets(view)
		got := strings.Join(problems.Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) || strings.Contains(got, "a-token") {
			t.Errorf("%s reports\n%s\nwant\n%s", url, got, want)
		}
	}
}
