// Package alerts has the conditions under which somebody is told that a cluster is not well,
// and what he is told to do.
//
// None of them holds in a healthy cluster, nor while pgrun restarts, upgrades or switches over:
// what these do lasts less long than an alert waits.
package alerts

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// The severities of alerts.
const (
	Critical = "critical" // data or service is at risk now
	Warning  = "warning"  // it will be, unless somebody does something
)

// Alert is a condition and what to make of it. The texts may have the labels of its metrics
// in them, as Prometheus's templates do.
type Alert struct {
	Name     string
	Severity string
	// Expression has the form VALUE COMPARISON NUMBER. Without the last two it returns the
	// value of a healthy cluster.
	Expression string
	For        time.Duration // how long it must hold
	Labels     map[string]string
	Summary    string // what is wrong
	Meaning    string // what that leads to
	Runbook    string // what to look at, and what to do
	Needs      string // what not all hosts have, if without it the alert never comes; for the docs
}

// Cluster is what the alerts depend on.
type Cluster struct {
	Name         string
	Shared       []Shared
	Backed       bool          // it has a repository for backups
	BackupHosts  []string      // that take them; without any, the leader does
	BackupMaxAge time.Duration // 0: any

	several bool // Prometheus has the metrics of other clusters too
}

// Shared is an address that one of several hosts must have.
type Shared struct {
	Address netip.Addr
	Hosts   []string
}

// All returns the alerts of a cluster.
func (c Cluster) All() []Alert { return Of(c) }

// Of returns the alerts of clusters whose metrics are in one Prometheus. Most are there once, and
// keep the clusters apart by the label cluster. Those that depend on the inventory are there for each.
func Of(clusters ...Cluster) []Alert {
	var addresses, backups []Alert
	for _, c := range clusters {
		c.several = len(clusters) > 1
		addresses, backups = append(addresses, c.addresses()...), append(backups, c.labelled(c.unlessStandby(c.backups()))...)
	}
	list := slices.Concat(leadership(), replication(), synchronous(), server(), storage(), etcd(), clients(),
		addresses, hosts(), upkeep(), backups, standby())
	list = unless(list, "on (cluster) "+standbyLeader, "NoWriterBehindBalancer")
	list = unless(list, "on (cluster, instance) "+standbyLeader, "ReplicaNotStreaming")
	list = unless(list, "on (cluster, instance) (patroni_postgres_running == 1 and on (cluster) "+standbyLeader+")",
		"PostgresDown")
	for i, a := range list {
		if a.For >= 10*time.Minute {
			list[i].Expression = steady(a.Expression)
		}
	}
	return list
}

// only joins matchers, with one that keeps out the metrics of other clusters if there are any.
func (c Cluster) only(matchers ...string) string {
	if c.several {
		matchers = append([]string{`cluster="` + c.Name + `"`}, matchers...)
	}
	return strings.Join(matchers, ", ")
}

// metric selects a metric of this cluster.
func (c Cluster) metric(name string) string {
	if !c.several {
		return name
	}
	return name + "{" + c.only() + "}"
}

// labelled tells rules from those of other clusters. Prometheus knows a rule by its name and labels,
// and after a reload would hand what one has seen to another.
func (c Cluster) labelled(list []Alert) []Alert {
	for i, a := range list {
		if c.several && a.Labels == nil { // the others have the label
			list[i].Labels = map[string]string{"cluster": c.Name}
		}
	}
	return list
}

// steady keeps the last value of a condition for two minutes. Otherwise one scrape that a busy host
// misses would restart the alert's wait.
func steady(expression string) string {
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

// Text returns the alerts as a file of Prometheus's rules.
func Text(list []Alert) (string, error) {
	rules := make([]rule, len(list))
	for i, a := range list {
		labels := map[string]string{"severity": a.Severity}
		for name, value := range a.Labels {
			labels[name] = value
		}
		rules[i] = rule{a.Name, a.Expression, fmt.Sprintf("%ds", int(a.For.Seconds())), labels,
			map[string]string{"summary": a.Summary, "description": a.Meaning, "runbook": a.Runbook}}
	}
	text, err := yaml.Marshal(map[string]any{"groups": []map[string]any{{"name": "pgrun", "rules": rules}}})
	return string(text), err
}

// Inhibition keeps alerts from being sent while another one fires that says the same, or says
// where they come from. `pgrun status` shows all of them.
type Inhibition struct {
	Source  string
	Targets []string // matchers, all of which an alert must meet
	Equal   []string // labels that both have
}

// Inhibitions returns those of every cluster.
func Inhibitions() []Inhibition {
	cluster, host := []string{"cluster"}, []string{"cluster", "instance"}
	return []Inhibition{
		// A host that is down is one message, not one for each of its services.
		{hostDown, []string{"alertname!=" + hostDown}, host},
		{"PostgresDown", []string{"alertname=NoMetrics", "job=patroni"}, host},
		{"NoLeader", []string{"alertname=~NoWriterBehindBalancer|ReplicaNotStreaming"}, cluster},
		{"EtcdNoLeader", []string{"alertname=NoMetrics", "job=etcd"}, cluster},
		{"DiskNearlyFull", []string{"alertname=DiskFilling"}, append(host, "mountpoint")},
	}
}
