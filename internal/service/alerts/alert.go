// Package alerts defines the Prometheus alerts for an unhealthy cluster, with their runbooks.
//
// No alert fires in a healthy cluster, or while pgrun restarts, upgrades or switches over: those interruptions are
// shorter than an alert's `for` duration.
package alerts

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// The severities of alerts.
const (
	Critical = "critical" // data or service is at risk now
	Warning  = "warning"  // it will be at risk unless someone acts
)

// Alert is an alerting rule with its explanation. The texts are Prometheus templates and may use the labels of its
// metrics.
type Alert struct {
	Name     string
	Severity string
	// Expression has the form VALUE COMPARISON NUMBER. VALUE alone also returns a result in a healthy cluster.
	Expression string
	For        time.Duration // how long it must hold
	Labels     map[string]string
	Summary    string // what is wrong
	Meaning    string // the consequences
	Runbook    string // what to look at, and what to do
	Needs      string // for the docs: a prerequisite that some hosts lack; on those, the alert never fires
}

// Cluster holds the properties of a cluster that its alerts depend on.
type Cluster struct {
	Name         string
	Shared       []Shared
	Backed       bool          // it has a backup repository
	BackupHosts  []string      // the hosts that take the backups; if empty, the leader does
	BackupMaxAge time.Duration // 0 means no limit

	several bool // Prometheus has the metrics of other clusters too
}

// Shared is a virtual IP that one of several hosts must hold.
type Shared struct {
	Address netip.Addr
	Hosts   []string
}

// All returns the alerts of a cluster.
func (c Cluster) All() []Alert { return Of(c) }

// Of returns the alerts for clusters that share one Prometheus. Most rules appear once and tell the clusters apart by
// the "cluster" label. Rules that depend on the inventory appear once per cluster.
func Of(clusters ...Cluster) []Alert {
	var addresses, backups []Alert
	for _, c := range clusters {
		c.several = len(clusters) > 1
		addresses, backups = append(addresses, c.addressAlerts()...),
			append(backups, c.addClusterLabel(c.unlessStandby(c.backupAlerts()))...)
	}
	list := slices.Concat(leaderAlerts(), readinessAlerts(), replicationAlerts(), synchronousAlerts(), serverAlerts(),
		storageAlerts(),
		etcdAlerts(), clientAlerts(),
		addresses, hostAlerts(), maintenanceAlerts(), backups, standbyAlerts())
	list = excludeMatching(list, "on (cluster) "+standbyLeader, "NoWriterBehindBalancer")
	list = excludeMatching(list, "on (cluster, instance) "+standbyLeader, "ReplicaNotStreaming")
	list = excludeMatching(list, "on (cluster, instance) (patroni_postgres_running == 1 and on (cluster) "+standbyLeader+
		")",
		"PostgresDown")
	for i, a := range list {
		if a.For >= 10*time.Minute {
			list[i].Expression = holdLastValue(a.Expression)
		}
	}
	return list
}

// joinMatchers joins label matchers, and adds a matcher for this cluster if Prometheus monitors several clusters.
func (c Cluster) joinMatchers(matchers ...string) string {
	if c.several {
		matchers = append([]string{`cluster="` + c.Name + `"`}, matchers...)
	}
	return strings.Join(matchers, ", ")
}

// selectMetric returns a selector for a metric of this cluster.
func (c Cluster) selectMetric(name string) string {
	if !c.several {
		return name
	}
	return name + "{" + c.joinMatchers() + "}"
}

// addClusterLabel adds the cluster's name as a label, to distinguish its rules from those of other clusters. Prometheus
// identifies a rule by its name and labels, and after a reload it would otherwise pass one rule's state to another.
func (c Cluster) addClusterLabel(list []Alert) []Alert {
	for i, a := range list {
		if c.several && a.Labels == nil { // rules that have labels already include the cluster label
			list[i].Labels = map[string]string{"cluster": c.Name}
		}
	}
	return list
}

// holdLastValue keeps a condition's last value for two minutes. Otherwise one missed scrape on a busy host would
// restart the alert's `for` timer.
func holdLastValue(expression string) string {
	at := strings.LastIndexAny(expression, "<>")
	return "last_over_time((" + strings.TrimSpace(expression[:at]) + ")[2m:]) " + expression[at:]
}

type rule struct {
	Alert       string            `yaml:"alert"`
	Expression  string            `yaml:"expr"`
	For         string            `yaml:"for"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

// Text returns the alerts as a Prometheus rules file.
func Text(list []Alert) (string, error) {
	rules := make([]rule, len(list))
	for i, a := range list {
		labels := map[string]string{"severity": a.Severity}
		maps.Copy(labels, a.Labels)
		rules[i] = rule{a.Name, a.Expression, fmt.Sprintf("%ds", int(a.For.Seconds())), labels,
			map[string]string{"summary": a.Summary, "description": a.Meaning, "runbook": a.Runbook}}
	}
	text, err := yaml.Marshal(map[string]any{"groups": []map[string]any{{"name": "pgrun", "rules": rules}}})
	return string(text), err
}

// Inhibition suppresses the notifications for the Targets while the Source alert fires, because Source duplicates or
// causes them. `pgrun status` still shows all alerts.
type Inhibition struct {
	Source  string
	Targets []string // an alert must match all of these
	Equal   []string // labels that must be equal in both alerts
}

// Inhibitions returns the inhibition rules, which are the same for every cluster.
func Inhibitions() []Inhibition {
	cluster, host := []string{"cluster"}, []string{"cluster", "instance"}
	return []Inhibition{
		// A host that is down causes one notification, not one for each of its services.
		{hostDown, []string{"alertname!=" + hostDown}, host},
		{"PostgresDown", []string{"alertname=NoMetrics", "job=patroni"}, host},
		{"NoLeader", []string{"alertname=~NoWriterBehindBalancer|ReplicaNotStreaming"}, cluster},
		{"EtcdNoLeader", []string{"alertname=NoMetrics", "job=etcd"}, cluster},
		{"DiskNearlyFull", []string{"alertname=DiskFilling"}, append(host, "mountpoint")},
	}
}

var labelReference = regexp.MustCompile(`\{\{ \$labels\.(\w+) }}`)

// Advise returns the runbook of the alert with these labels, or nothing if it is not one of pgrun's. The copy that
// Prometheus has filled in is of no use: a label's value could read as a command.
func Advise(labels map[string]string) advice.Text {
	alert, _ := lists.Find(Cluster{Shared: []Shared{{}}, Backed: true, BackupMaxAge: time.Hour}.All(),
		func(a Alert) bool { return a.Name == labels["alertname"] })
	var values []any
	format := labelReference.ReplaceAllStringFunc(strings.ReplaceAll(alert.Runbook, "%", "%%"), func(found string) string {
		values = append(values, quote.ShellIfNeeded(labels[labelReference.FindStringSubmatch(found)[1]]))
		return "%s"
	})
	return advice.Format(format, values...)
}
