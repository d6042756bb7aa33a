package pgmonitor

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	prometheus   = "prometheus"
	alertmanager = "prometheus-alertmanager"

	prometheusPath   = "/etc/prometheus/prometheus.yml"
	alertmanagerPath = "/etc/prometheus/alertmanager.yml"
	// pgrunDir holds pgrun's files for Prometheus, beside those of the package.
	pgrunDir     = "/etc/prometheus/pgrun"
	alertsPath   = pgrunDir + "/alerts.yml"
	passwordPath = pgrunDir + "/password"
	// rulesDir is for the operator's own rules.
	rulesDir = "/etc/prometheus/rules"
)

const fileHeader = "# Written by pgrun: a change made here is lost at its next run.\n"

//go:embed prometheus.yml.tmpl
var prometheusText string

// refuseForeign refuses to overwrite a Prometheus or Alertmanager that pgrun did not set up.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	if err := packaged.RefuseForeign(ctx, o, prometheus, prometheusPath, fileHeader); err != nil {
		return err
	}
	return packaged.RefuseForeign(ctx, o, alertmanager, alertmanagerPath, fileHeader)
}

// runMonitor runs Prometheus and Alertmanager.
func (r *Role) runMonitor(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, monitorPackages()); err != nil {
		return err
	}
	stale, err := removeStaleSteps(ctx, t, scrapeJobs(t.View))
	if err != nil {
		return err
	}
	rules, err := r.renderAlerts(ctx, t.Observer)
	if err != nil {
		return err
	}
	private := modules.Attributes{Owner: "root", Group: "prometheus", Mode: 0o640}
	if err := t.Ensure(ctx,
		modules.Directory{Path: pgrunDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: rulesDir, Attributes: modules.Root(0o755)},
		modules.File{Path: passwordPath, Content: r.Password.Reveal(), Attributes: private},
	); err != nil {
		return err
	}
	if err := writeTargets(ctx, t); err != nil {
		return err
	}
	if err := r.applyAlertmanager(ctx, t, private); err != nil {
		return err
	}
	alertsFile := modules.File{Path: alertsPath, Content: fileHeader + rules, Attributes: modules.Root(0o644),
		Validate: []string{"promtool", "check", "rules", "{}"}}
	if err := r.prometheusService().Apply(ctx, t, alertsFile, r.prometheusConfig(t.View)); err != nil {
		return err
	}
	if err := t.Ensure(ctx, stale...); err != nil { // remove stale files last: the old configuration needed them to start
		return err
	}
	return r.provisionGrafana(ctx, t)
}

func (r *Role) prometheusConfig(v *runner.View) modules.Module {
	data := map[string]any{
		"ScrapeInterval": r.ScrapeInterval, "EvaluationInterval": r.EvaluationInterval, "Alerts": alertsPath,
		"Rules": rulesDir, "Cluster": v.Cluster, "Host": v.Host.Name,
		"Alertmanager": r.AlertmanagerPort, "Prometheus": r.PrometheusPort, "Scraper": scrapeUser, "Password": passwordPath,
		"Jobs": scrapeJobs(v), "Several": len(v.Watch.Clusters) > 0,
	}
	return modules.Template{
		Path: prometheusPath, Text: prometheusText, Data: data, Attributes: modules.Root(0o644),
		Validate: []string{"promtool", "check", "config", "{}"},
	}
}

// caFile returns the file with which Prometheus verifies the cluster's certificates.
func caFile(v *runner.View) string {
	if !usesTLS(v) {
		return ""
	}
	return pki.AuthorityPath
}

// prometheusService describes Prometheus for package service. Prometheus picks up target files automatically; its other
// files need a reload.
func (r *Role) prometheusService() service.Service {
	return service.Service{
		Title: "Prometheus", Packages: apt.Packages{Names: []string{prometheus}, Hold: true, Services: []string{prometheus}},
		Unit: modules.Service{Name: prometheus, RestartAtOnce: true,
			Reload: []string{prometheusPath, alertsPath, rulesDir}},
		Proof: monitorProof(r.PrometheusPort),
		DropIn: execStartDropIn(fmt.Sprintf("/usr/bin/prometheus --config.file=%s "+
			"--storage.tsdb.path=/var/lib/prometheus/metrics2/ "+
			"--storage.tsdb.retention.time=%dd --storage.tsdb.retention.size=%dGB --web.listen-address=127.0.0.1:%d",
			prometheusPath, r.RetentionDays, r.RetentionMaxGB, r.PrometheusPort)),
	}
}

// execStartDropIn returns a drop-in that replaces the command of a package's unit.
func execStartDropIn(command string) string {
	return `# Written by pgrun.
[Unit]
StartLimitIntervalSec=0

[Service]
EnvironmentFile=
ExecStart=
ExecStart=` + command + `
Restart=always
RestartSec=5
`
}

// targetGroup is an element of a file_sd target file.
type targetGroup struct {
	Targets []string          `yaml:"targets"`
	Labels  map[string]string `yaml:"labels"`
}

// The standard scrape jobs. An endpoint whose certificate is issued for a special name gets an extra job, named after
// that name.
const (
	exporters = "exporters" // with the password
	services  = "services"
)

func jobOf(e runner.Endpoint) string {
	if e.Password {
		return exporters
	}
	return cmp.Or(e.Certificate, services)
}

// scrapeJob scrapes one kind of endpoint in one cluster. Clusters share no job, so that one cluster's CA cannot vouch
// for another's hosts.
type scrapeJob struct {
	Cluster   runner.Watched
	Kind      string // what jobOf returns for its endpoints
	Name      string
	Targets   string // the target file
	Authority string // the CA file; "" without TLS
}

// scrapeJobs returns the jobs for all clusters that a monitor host watches.
func scrapeJobs(v *runner.View) []scrapeJob {
	var list []scrapeJob
	for _, c := range watchedClusters(v) {
		for _, kind := range jobKinds(c) {
			list = append(list, newJob(v, c, kind))
		}
	}
	return list
}

func newJob(v *runner.View, c runner.Watched, kind string) scrapeJob {
	if c.Name == v.Cluster {
		return scrapeJob{Cluster: c, Kind: kind, Name: kind, Targets: pgrunDir + "/" + kind + ".yml", Authority: caFile(v)}
	}
	name := c.Name + "." + kind
	j := scrapeJob{Cluster: c, Kind: kind, Name: name, Targets: othersDir + "/" + name + ".yml"}
	if c.Authority != "" {
		j.Authority = caFileOf(c.Name)
	}
	return j
}

// jobKinds returns the kinds of scrape job for a cluster: exporters, services, and any other kind that its hosts need.
func jobKinds(c runner.Watched) []string {
	list := []string{exporters, services}
	for _, p := range c.Hosts {
		for _, e := range p.Metrics() {
			if kind := jobOf(e); !slices.Contains(list, kind) {
				list = append(list, kind)
			}
		}
	}
	return list
}

// writeTargets writes the files that Prometheus's scrape jobs read.
func writeTargets(ctx context.Context, t *runner.Target) error {
	if err := writeOtherCAs(ctx, t); err != nil {
		return err
	}
	for _, j := range scrapeJobs(t.View) {
		text, err := escape.YAML(keepPlainTargets(ctx, t, j, j.listTargets()))
		if err != nil {
			return err
		}
		if err := t.Ensure(ctx,
			modules.File{Path: j.Targets, Content: fileHeader + string(text), Attributes: modules.Root(0o644)}); err != nil {
			return err
		}
	}
	return nil
}

// listTargets returns the metrics endpoints of a scrape job, which the hosts' roles declare.
func (j scrapeJob) listTargets() []targetGroup {
	list := []targetGroup{}
	for _, p := range j.Cluster.Hosts {
		for _, e := range p.Metrics() {
			if jobOf(e) != j.Kind || p.Parked && (e.Job == "patroni" || e.Job == "postgres") {
				continue
			}
			labels := map[string]string{"job": e.Job, "cluster": j.Cluster.Name, "instance": p.Name,
				"__scheme__": e.Address.Scheme}
			if e.Path != "" {
				labels["__metrics_path__"] = e.Path
			}
			maps.Copy(labels, e.Labels)
			list = append(list, targetGroup{Targets: []string{e.Address.Host.String()}, Labels: labels})
		}
	}
	return list
}

// othersDir holds the targets and CAs of other clusters. Each file name starts with the cluster's name and a dot, which
// cluster names cannot contain.
const othersDir = pgrunDir + "/clusters"

func caFileOf(cluster string) string { return othersDir + "/" + cluster + ".crt" }

// watchedClusters returns the clusters that a monitor host watches, its own first.
func watchedClusters(v *runner.View) []runner.Watched {
	return append([]runner.Watched{{Name: v.Cluster, Hosts: v.Peers()}}, v.Watch.Clusters...)
}

// writeOtherCAs writes the CA files of other clusters. During a CA rotation Prometheus trusts both CAs, until
// rotate-ca.yml removes the old one.
func writeOtherCAs(ctx context.Context, t *runner.Target) error {
	if len(t.Watch.Clusters) == 0 {
		return nil
	}
	steps := []modules.Module{modules.Directory{Path: othersDir, Attributes: modules.Root(0o755)}}
	for _, c := range t.Watch.Clusters {
		before, err := t.ReadFile(ctx, caFileOf(c.Name), 0)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case c.Next != "" && string(before) == c.Next:
			steps = append(steps, caFileStep(c.Name, c.Next))
		case c.Authority != "":
			steps = append(steps, caFileStep(c.Name, c.Authority))
		}
	}
	return t.Ensure(ctx, steps...)
}

// caFileStep writes the file with which Prometheus verifies a cluster. Prometheus rereads it automatically.
func caFileStep(cluster, certificates string) modules.Module {
	return modules.File{Path: caFileOf(cluster), Content: certificates, Attributes: modules.Root(0o644)}
}

// isRotating reports whether this run of rotate-ca.yml replaces a cluster's CA.
func isRotating(c runner.Watched) bool { return c.InRun && c.Next != "" }

func watchesRotation(v *runner.View) bool {
	return slices.ContainsFunc(v.Watch.Clusters, isRotating)
}

// dropOldCAs removes the CAs that this run has replaced.
func dropOldCAs(ctx context.Context, t *runner.Target) error {
	var steps []modules.Module
	for _, c := range t.Watch.Clusters {
		if isRotating(c) {
			steps = append(steps, caFileStep(c.Name, c.Next))
		}
	}
	return t.Ensure(ctx, steps...)
}

// removeStaleSteps returns the steps that delete other clusters' files that no job reads any more.
func removeStaleSteps(ctx context.Context, t *runner.Target, wanted []scrapeJob) ([]modules.Module, error) {
	names, err := t.ReadDir(ctx, othersDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var steps []modules.Module
	var gone []string
	for _, name := range names {
		path := othersDir + "/" + name
		if !slices.ContainsFunc(wanted, func(j scrapeJob) bool { return path == j.Targets || path == j.Authority }) {
			steps = append(steps, modules.File{Path: path, Absent: true})
		}
		cluster, found := strings.CutSuffix(name, "."+exporters+".yml")
		if found && !slices.ContainsFunc(wanted, func(j scrapeJob) bool { return j.Cluster.Name == cluster }) {
			gone = append(gone, cluster)
		}
	}
	return steps, checkUnwatched(t, strings.Join(gone, ", "))
}

// checkUnwatched warns about clusters that are no longer watched. It fails instead if an inventory file is unreadable,
// since those clusters may be defined in that file.
func checkUnwatched(t *runner.Target, clusters string) error {
	switch {
	case clusters == "":
	case t.Watch.Unread != "":
		return runner.Refusing("%s would no longer watch %s", t.Host.Name, clusters).
			Because("the only reason may be that %s cannot be read", t.Watch.Unread).
			Next("run without --limit to see the error in that file, then correct it")
	default:
		t.Warn("%s stops watching %s. If that is a mistake, make sure that the run includes all inventory files and that "+
			"pgmonitor.watched_by is set, then run site.yml again", t.Host.Name, clusters)
	}
	return nil
}
