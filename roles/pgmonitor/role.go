// Package pgmonitor watches a cluster that has a host in the group monitor, and the clusters
// that name it in watched_by. In any other cluster it installs nothing.
//
// Every host gets exporters, which give the metrics of the host, of PostgreSQL and of
// PgBouncer. They show the cluster's certificates (pki) and ask for a password, and only
// the monitor hosts have to reach them. HAProxy, Patroni and etcd give their own metrics.
//
// The monitor hosts run Prometheus, which collects all of that, and Alertmanager, which sends
// alerts to the receivers. Each alert says what it means and what to do. With two monitor
// hosts both collect everything, and the alerts are sent once. The pages of both programs
// answer only on the monitor host itself: `ssh -L 9090:127.0.0.1:9090 mon1` brings
// Prometheus to your browser.
//
// Alerts of your own go to /etc/prometheus/rules/*.yml on the monitor hosts; `systemctl
// reload prometheus` reads them.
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

// Name of the role in the registry.
const Name = "pgmonitor"

// Role is the section pgmonitor.
type Role struct {
	// The password with which the monitor hosts ask the exporters, of 16 to 72 bytes.
	// Required where a monitor host watches the cluster. All hosts need the same one, also
	// those of other clusters that it watches, so write it below all.
	Password config.Secret `yaml:"password"`
	// The name of another cluster (its cluster.name) whose monitor hosts watch this one too. A
	// cluster with a monitor host of its own ignores it, so one line below all has every cluster
	// watched. There is no default, since the hosts get exporters for it, and etcd restarts once,
	// one member at a time. Receivers, intervals and backup_max_age are those of the monitor hosts.
	WatchedBy string `yaml:"watched_by"`

	// The port of the host's exporter (node_exporter). The default is its own.
	NodePort int `yaml:"node_port"`
	// The port of PostgreSQL's exporter on the database hosts. The default is its own.
	PostgresPort int `yaml:"postgres_port"`
	// The port of PgBouncer's exporter where a pooler is. The default is its own.
	PgBouncerPort int `yaml:"pgbouncer_port"`
	// The port of Prometheus on the monitor hosts, for the host itself alone.
	PrometheusPort int `yaml:"prometheus_port"`
	// The port of Alertmanager on the monitor hosts, for the host itself alone.
	AlertmanagerPort int `yaml:"alertmanager_port"`
	// The port at which two or more Alertmanagers tell each other what they have sent. They
	// speak plain text and ask for no password: use the section firewall, which lets only
	// the monitor hosts in. Otherwise anybody in the network can silence alerts.
	AlertmanagerPeerPort int `yaml:"alertmanager_peer_port"`

	// How often metrics are collected. An alert is sent later than it says, by at most this,
	// evaluation_interval and 20 s for other alerts that belong to it.
	ScrapeInterval time.Duration `yaml:"scrape_interval"`
	// How often the conditions of alerts are looked at.
	EvaluationInterval time.Duration `yaml:"evaluation_interval"`
	// How many days metrics are kept. A month shows what was different last week.
	RetentionDays int `yaml:"retention_days"`
	// The most disk space for metrics, in GiB; the oldest go first. A cluster of five hosts
	// takes about 1 GiB a month.
	RetentionMaxGB int `yaml:"retention_max_gb"`
	// How old the last backup may be before there is an alert. 0, the default, is the longest time
	// between two backups in pgbackrest.schedule, plus two hours. With the default schedule that
	// is 26 hours.
	BackupMaxAge time.Duration `yaml:"backup_max_age"`

	// Who gets the alerts. Without any, only `pgrun status` and the pages show them.
	Receivers Receivers `yaml:"receivers"`

	// Installs Grafana on the monitor hosts. Debian does not have it: the hosts need
	// Grafana's own repository, or a mirror of it. Where Grafana is installed already, it
	// gets the dashboards anyway.
	//
	// It answers only on the monitor host itself, since its first password is admin for the
	// user admin: `ssh -L 3000:127.0.0.1:3000 mon1` brings it to your browser, at
	// http://127.0.0.1:3000.
	Grafana bool `yaml:"grafana"`
}

// Receivers are those of alerts. Each that is given gets all alerts, and a message when one
// is over. PagerDuty gets only the critical ones, since it wakes people.
type Receivers struct {
	// Sends mail.
	Mail *Mail `yaml:"mail"`
	// Sends the alerts to a program of yours, as JSON.
	Webhook *Webhook `yaml:"webhook"`
	// Calls whoever is on duty.
	PagerDuty *PagerDuty `yaml:"pagerduty"`
	// Writes to a channel of Slack.
	Slack *Slack `yaml:"slack"`
}

// Mail is a receiver of mail.
type Mail struct {
	// The addresses that get it.
	To []string `yaml:"to"`
	// The address that it comes from.
	From string `yaml:"from"`
	// The mail server and its port: smtp.example.com:587. It must offer TLS, unless it is
	// the monitor host itself.
	Server string `yaml:"server"`
	// The name with which to log in to the server, if it wants that.
	User string `yaml:"user"`
	// The password that belongs to the name.
	Password config.Secret `yaml:"password"`
}

// Webhook is a program that takes alerts.
type Webhook struct {
	// Its address: https://alerts.example.com/pgrun. It is kept secret, since many have a
	// token in them.
	URL config.Secret `yaml:"url"`
	// A token that it wants to see (Authorization: Bearer).
	Token config.Secret `yaml:"token"`
}

// PagerDuty is a service there.
type PagerDuty struct {
	// The integration key of the service (Events API v2).
	RoutingKey config.Secret `yaml:"routing_key"`
}

// Slack is a channel there.
type Slack struct {
	// The address of an incoming webhook. Whoever has it can write to the channel.
	URL config.Secret `yaml:"url"`
	// The channel, with its #. Without one, the webhook's own.
	Channel string `yaml:"channel"`
}

// New returns the section with its defaults.
func New() runner.Role {
	return &Role{
		NodePort: 9100, PostgresPort: 9187, PgBouncerPort: 9127,
		PrometheusPort: 9090, AlertmanagerPort: 9093, AlertmanagerPeerPort: 9094,
		ScrapeInterval: 15 * time.Second, EvaluationInterval: 15 * time.Second,
		RetentionDays: 30, RetentionMaxGB: 20,
	}
}

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// Wanted reports whether the cluster is monitored.
func (r *Role) Wanted(v *runner.View) bool { return v.Monitored() }

// collects reports whether a host collects the metrics.
func collects(v *runner.View) bool { return v.Host.In(runner.Monitors) }

// longest is how many bytes of a password bcrypt takes, and shortest how many nobody guesses.
const (
	shortest = 16
	longest  = 72
)

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	if !v.Monitored() {
		return
	}
	if !r.Password.IsSet() {
		v.Problem("password", "is missing: the monitor hosts ask the exporters on all hosts with it; "+
			"make one with `openssl rand -base64 24`, "+
			"and say below all where it is: pgmonitor: {password: !file secrets/monitor}")
	}
	if !collects(v) {
		return
	}
	r.validateTimes(v)
	r.validateRetention(v)
	r.Receivers.validate(v)
}

func (r *Role) validateTimes(v *runner.View) {
	for _, d := range []struct {
		key         string
		value       time.Duration
		least, most time.Duration
	}{
		{"scrape_interval", r.ScrapeInterval, time.Second, time.Minute}, // later metrics count as lost after 5 minutes
		{"evaluation_interval", r.EvaluationInterval, time.Second, time.Minute},
		{"backup_max_age", cmp.Or(r.BackupMaxAge, time.Hour), time.Hour, 31 * 24 * time.Hour},
	} {
		if d.value < d.least || d.value > d.most {
			v.Problem(d.key, "%s is out of range: write %s to %s", d.value, d.least, d.most)
		}
	}
}

func (r *Role) validateRetention(v *runner.View) {
	if r.RetentionDays < 1 || r.RetentionDays > 3650 {
		v.Problem("retention_days", "%d is out of range: write 1 to 3650 days", r.RetentionDays)
	}
	if r.RetentionMaxGB < 1 {
		v.Problem("retention_max_gb", "%d is too little for the metrics of a day: write 1 or more", r.RetentionMaxGB)
	}
}

// ValidateSecrets reports a password that is easily guessed, or that the exporters cannot
// take.
func (r *Role) ValidateSecrets(v *runner.View) {
	if n := len(r.Password.Reveal()); n > 0 && (n < shortest || n > longest) {
		v.Problem("password", "has %d bytes: write %d to %d, for example of `openssl rand -base64 24`", n, shortest, longest)
	}
	if strings.ContainsAny(r.Password.Reveal(), "\r\n") {
		v.Problem("password", "has a line break, which ends it in the file that Prometheus reads")
	}
	if w := r.Receivers.Webhook; w != nil && w.URL.Reveal() != "" && collects(v) {
		w.validate(v)
	}
}

func (r Receivers) validate(v *runner.View) {
	if r == (Receivers{}) {
		v.Warning("receivers", "has nobody who would be told of an alert: write mail, webhook, pagerduty or slack")
	}
	if r.Mail != nil {
		r.Mail.validate(v)
	}
	if r.Webhook != nil && !r.Webhook.URL.IsSet() {
		v.Problem("receivers.webhook.url", "is missing: say where the address is: url: !file secrets/webhook")
	}
	if r.PagerDuty != nil && !r.PagerDuty.RoutingKey.IsSet() {
		v.Problem("receivers.pagerduty.routing_key",
			"is missing: say where the service's integration key is: routing_key: !file secrets/pagerduty")
	}
	if r.Slack != nil && !r.Slack.URL.IsSet() {
		v.Problem("receivers.slack.url",
			"is missing: say where the address of the incoming webhook is: url: !file secrets/slack")
	}
}

// validate does not show the address.
func (w *Webhook) validate(v *runner.View) {
	u, err := url.Parse(w.URL.Reveal())
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		v.Problem("receivers.webhook.url", "is not an address: write it as in https://alerts.example.com/pgrun")
	case w.Token.IsSet() && u.Scheme == "http":
		v.Warning("receivers.webhook.url", "the token crosses the network unencrypted: write https")
	}
}

func (m *Mail) validate(v *runner.View) {
	if len(m.To) == 0 {
		v.Problem("receivers.mail.to", "names nobody: write to: [dba@example.com]")
	}
	for i, to := range m.To {
		if !strings.Contains(to, "@") || strings.ContainsAny(to, ", \n") {
			v.Problem(fmt.Sprintf("receivers.mail.to[%d]", i), "%q is not one address: write it as in dba@example.com", to)
		}
	}
	if !strings.Contains(m.From, "@") {
		v.Problem("receivers.mail.from", "%q is not an address: write it as in pgrun@example.com", m.From)
	}
	if !serverAndPort(m.Server) {
		v.Problem("receivers.mail.server", "%q is not a server and its port: write them as in smtp.example.com:587", m.Server)
	}
	switch {
	case m.User != "" && !m.Password.IsSet():
		v.Problem("receivers.mail.password",
			"is missing: %s logs in to %s with it; say where it is: password: !file secrets/mail", m.User, m.Server)
	case m.User == "" && m.Password.IsSet():
		v.Problem("receivers.mail.user", "is missing: whose password is it?")
	}
}

func serverAndPort(text string) bool {
	host, port, err := net.SplitHostPort(text)
	n, wrong := strconv.Atoi(port)
	return err == nil && wrong == nil && host != "" && n >= 1 && n <= 65535
}
