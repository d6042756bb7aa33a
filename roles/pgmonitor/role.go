// Package pgmonitor monitors clusters. A cluster is monitored if it has a host in the group monitor, or if its
// watched_by names a cluster that has such a host. In any other cluster the role installs nothing.
//
// Every host gets exporters for the metrics of the host, PostgreSQL and PgBouncer. They use the cluster's certificates
// (pki) and require a password, and only the monitor hosts need to reach them. HAProxy, Patroni and etcd expose their
// own metrics.
//
// The monitor hosts run Prometheus, which scrapes all of these, and Alertmanager, which sends alerts to the receivers.
// Each alert explains what it means and what to do. With two monitor hosts, both scrape everything and each alert is
// sent once. Both programs' web interfaces listen only on localhost: use `ssh -L 9090:127.0.0.1:9090 mon1` to open
// Prometheus in your browser.
//
// Put your own alerts in /etc/prometheus/rules/*.yml on the monitor hosts, and load them with `systemctl reload
// prometheus`.
package pgmonitor

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry.
const Name = "pgmonitor"

// Role is the section pgmonitor.
type Role struct {
	// The password with which the monitor hosts scrape the exporters, 16 to 72 bytes long. Required if the cluster is
	// monitored. All hosts need the same one, including those of other watched clusters, so set it for the group all.
	Password config.Secret `yaml:"password"`
	// The cluster.name of another cluster whose monitor hosts also watch this one. A cluster with its own monitor host
	// ignores this key, so setting it once for the group all gets every cluster monitored. There is no default, since
	// monitoring installs exporters on the hosts and restarts etcd once, one member at a time. The receivers, intervals
	// and backup_max_age of the monitor hosts apply.
	WatchedBy string `yaml:"watched_by" placement:"watcher"`

	// The port of the host's exporter (node_exporter). The default is the exporter's standard port.
	NodePort int `yaml:"node_port"`
	// The port of PostgreSQL's exporter on the database hosts. The default is the exporter's standard port.
	PostgresPort int `yaml:"postgres_port"`
	// The port of PgBouncer's exporter on the poolers. The default is the exporter's standard port.
	PgBouncerPort int `yaml:"pgbouncer_port"`
	// The port of Prometheus on the monitor hosts, on localhost only.
	PrometheusPort int `yaml:"prometheus_port"`
	// The port of Alertmanager on the monitor hosts, on localhost only.
	AlertmanagerPort int `yaml:"alertmanager_port"`
	// The port on which two or more Alertmanagers exchange what they have sent. They authenticate each other
	// with a certificate that is derived from the password.
	AlertmanagerPeerPort int `yaml:"alertmanager_peer_port"`

	// How often metrics are scraped. An alert can be delayed beyond its stated duration by up to this interval, plus
	// evaluation_interval, plus 20 s for grouping with related alerts.
	ScrapeInterval time.Duration `yaml:"scrape_interval"`
	// How often the alert rules are evaluated.
	EvaluationInterval time.Duration `yaml:"evaluation_interval"`
	// How many days metrics are kept. A month allows comparisons with earlier weeks.
	RetentionDays int `yaml:"retention_days"`
	// The maximum disk space for metrics, in GiB; the oldest are deleted first. A cluster of five hosts uses about 1 GiB a
	// month.
	RetentionMaxGB int `yaml:"retention_max_gb"`
	// How old the last backup may be before there is an alert. 0, the default, is the longest time
	// between two backups in pgbackrest.schedule, plus two hours. With the default schedule that
	// is 26 hours.
	BackupMaxAge time.Duration `yaml:"backup_max_age"`

	// Where alerts are sent. Without receivers, they appear only in `pgrun status` and the web interfaces.
	Receivers Receivers `yaml:"receivers"`

	// Installs Grafana on the monitor hosts. Debian does not package it, so the hosts need Grafana's own repository, or a
	// mirror of it. A Grafana that is already installed gets the dashboards even if this is false.
	//
	// It listens only on localhost, since the initial password of the user admin is admin. Use `ssh -L 3000:127.0.0.1:3000
	// mon1`, and open http://127.0.0.1:3000 in your browser.
	Grafana bool `yaml:"grafana"`
}

// Receivers are the destinations of alerts. Each configured one gets all alerts, and a notification when an alert is
// resolved. PagerDuty gets only the critical ones, since it wakes people.
type Receivers struct {
	// Sends mail.
	Mail *Mail `yaml:"mail"`
	// Sends the alerts to a program of yours, as JSON.
	Webhook *Webhook `yaml:"webhook"`
	// Pages the person on call.
	PagerDuty *PagerDuty `yaml:"pagerduty"`
	// Posts to a Slack channel.
	Slack *Slack `yaml:"slack"`
}

// Mail is an email receiver.
type Mail struct {
	// The recipients' addresses.
	To []string `yaml:"to"`
	// The sender's address.
	From string `yaml:"from"`
	// The mail server and its port: smtp.example.com:587. It must offer TLS, unless it is
	// the monitor host itself.
	Server string `yaml:"server"`
	// The user name, if the server requires authentication.
	User string `yaml:"user"`
	// The user's password.
	Password config.Secret `yaml:"password"`
}

// Webhook is an HTTP endpoint that receives alerts.
type Webhook struct {
	// Its URL: https://alerts.example.com/pgrun. It is treated as a secret, since such URLs often contain a token.
	URL config.Secret `yaml:"url"`
	// The token that the endpoint requires, if any (Authorization: Bearer).
	Token config.Secret `yaml:"token"`
}

// PagerDuty is a service in PagerDuty.
type PagerDuty struct {
	// The integration key of the service (Events API v2).
	RoutingKey config.Secret `yaml:"routing_key"`
}

// Slack is a Slack channel.
type Slack struct {
	// The URL of an incoming webhook. Anyone who has it can post to the channel.
	URL config.Secret `yaml:"url"`
	// The channel, with its #. The default is the webhook's own channel.
	Channel string `yaml:"channel"`
}

// New returns the role with its default settings.
func New() runner.Role {
	return &Role{
		NodePort: 9100, PostgresPort: 9187, PgBouncerPort: 9127,
		PrometheusPort: 9090, AlertmanagerPort: 9093, AlertmanagerPeerPort: 9094,
		ScrapeInterval: 15 * time.Second, EvaluationInterval: 15 * time.Second,
		RetentionDays: 30, RetentionMaxGB: 20,
	}
}

// BaseRole makes the built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// Wanted reports whether the cluster is monitored.
func (r *Role) Wanted(v *runner.View) bool { return v.Monitored() }

func isMonitorHost(v *runner.View) bool { return v.Host.In(runner.Monitors) }

// The password's length limits in bytes: long enough not to be guessed, and at most what bcrypt accepts.
const (
	minPasswordLen = 16
	maxPasswordLen = 72
)

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	if !v.Monitored() {
		return
	}
	if !r.Password.IsSet() {
		v.Problem("password", "is missing: the monitor hosts need this password to scrape the exporters. Generate one with "+
			"`openssl rand -base64 24`, and set it for the group \"all\", as in `pgmonitor: {password: !file secrets/monitor}`")
	}
	if !isMonitorHost(v) {
		return
	}
	r.validateTimes(v)
	r.validateRetention(v)
	r.Receivers.validate(v)
}

func (r *Role) validateTimes(v *runner.View) {
	for _, d := range []struct {
		key      string
		value    time.Duration
		min, max time.Duration
	}{
		// Prometheus treats samples older than 5 minutes as stale
		{"scrape_interval", r.ScrapeInterval, time.Second, time.Minute},
		{"evaluation_interval", r.EvaluationInterval, time.Second, time.Minute},
		{"backup_max_age", cmp.Or(r.BackupMaxAge, time.Hour), time.Hour, 31 * 24 * time.Hour},
	} {
		if d.value < d.min || d.value > d.max {
			v.Problem(d.key, "%s is out of range: use a value from %s to %s", d.value, d.min, d.max)
		}
	}
}

func (r *Role) validateRetention(v *runner.View) {
	if r.RetentionDays < 1 || r.RetentionDays > 3650 {
		v.Problem("retention_days", "%d is out of range: use a value from 1 to 3650 days", r.RetentionDays)
	}
	if r.RetentionMaxGB < 1 {
		v.Problem("retention_max_gb", "%d is too little for one day of metrics: use 1 or more", r.RetentionMaxGB)
	}
}

// ValidateSecrets reports a password that is easily guessed, or that the exporters cannot accept.
func (r *Role) ValidateSecrets(v *runner.View) {
	if n := len(r.Password.Reveal()); n > 0 && (n < minPasswordLen || n > maxPasswordLen) {
		v.Problem("password", "has %d bytes: use %d to %d, for example from `openssl rand -base64 24`", n, minPasswordLen,
			maxPasswordLen)
	}
	if strings.ContainsAny(r.Password.Reveal(), "\r\n") {
		v.Problem("password", "has a line break, but Prometheus reads only the first line of its password file")
	}
	if w := r.Receivers.Webhook; w != nil && w.URL.Reveal() != "" && isMonitorHost(v) {
		w.validate(v)
	}
}

func (r Receivers) validate(v *runner.View) {
	if r == (Receivers{}) {
		v.Warning("receivers", "is empty, so alerts are sent to nobody: configure \"mail\", \"webhook\", \"pagerduty\" or "+
			"\"slack\"")
	}
	if r.Mail != nil {
		r.Mail.validate(v)
	}
	if r.Webhook != nil && !r.Webhook.URL.IsSet() {
		v.Problem("receivers.webhook.url", "is missing: set it to the webhook's URL, as in url: !file secrets/webhook")
	}
	if r.PagerDuty != nil && !r.PagerDuty.RoutingKey.IsSet() {
		v.Problem("receivers.pagerduty.routing_key",
			"is missing: set it to the service's integration key, as in routing_key: !file secrets/pagerduty")
	}
	if r.Slack != nil && !r.Slack.URL.IsSet() {
		v.Problem("receivers.slack.url",
			"is missing: set it to the URL of the incoming webhook, as in url: !file secrets/slack")
	}
}

// validate reports invalid webhook settings. It never prints the URL, which is a secret.
func (w *Webhook) validate(v *runner.View) {
	u, err := url.Parse(w.URL.Reveal())
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		v.Problem("receivers.webhook.url", "is not a valid URL: use the form https://alerts.example.com/pgrun")
	case w.Token.IsSet() && u.Scheme == "http":
		v.Warning("receivers.webhook.url", "the token crosses the network unencrypted: use an https URL")
	}
}

func (m *Mail) validate(v *runner.View) {
	if len(m.To) == 0 {
		v.Problem("receivers.mail.to", "is empty: list the recipients, as in `to: [dba@example.com]`")
	}
	for i, to := range m.To {
		if !strings.Contains(to, "@") || strings.ContainsAny(to, ", \n") {
			v.Problem(fmt.Sprintf("receivers.mail.to[%d]", i), "%q is not a single email address: "+
				"use the form dba@example.com", to)
		}
	}
	if !strings.Contains(m.From, "@") {
		v.Problem("receivers.mail.from", "%q is not an email address: use the form pgrun@example.com", m.From)
	}
	if !serverAndPort(m.Server) {
		v.Problem("receivers.mail.server", "%q is not a host and port: use the form smtp.example.com:587", m.Server)
	}
	switch {
	case m.User != "" && !m.Password.IsSet():
		v.Problem("receivers.mail.password",
			"is missing: user %s needs a password to log in to %s; set one, as in `password: "+
				"!file secrets/mail`", m.User, m.Server)
	case m.User == "" && m.Password.IsSet():
		v.Problem("receivers.mail.user", "is missing: a mail password is set, so a user name is required too")
	}
}

func serverAndPort(text string) bool {
	host, port, err := net.SplitHostPort(text)
	n, wrong := strconv.Atoi(port)
	return err == nil && wrong == nil && host != "" && n >= 1 && n <= 65535
}
