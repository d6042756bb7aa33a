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

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	prometheus   = "prometheus"
	alertmanager = "prometheus-alertmanager"

	prometheusPath   = "/etc/prometheus/prometheus.yml"
	alertmanagerPath = "/etc/prometheus/alertmanager.yml"
	// own has pgrun's files for Prometheus, beside those of the package.
	own          = "/etc/prometheus/pgrun"
	alertsPath   = own + "/alerts.yml"
	passwordPath = own + "/password"
	// rulesFolder is for the operator's own.
	rulesFolder = "/etc/prometheus/rules"
)

const written = "# Written by pgrun: a change made here is lost at its next run.\n"

//go:embed prometheus.yml.tmpl
var prometheusText string

// refuseForeign leaves somebody else's Prometheus alone.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	if err := service.RefuseForeign(ctx, o, prometheus, prometheusPath, written); err != nil {
		return err
	}
	return service.RefuseForeign(ctx, o, alertmanager, alertmanagerPath, written)
}

// collect runs Prometheus and Alertmanager.
func (r *Role) collect(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, collecting()); err != nil {
		return err
	}
	stale, err := leftovers(ctx, t, jobs(t.View))
	if err != nil {
		return err
	}
	rules, err := r.alerts(ctx, t.Observer)
	if err != nil {
		return err
	}
	private := modules.Attributes{Owner: "root", Group: "prometheus", Mode: 0o640}
	if err := t.Ensure(ctx,
		modules.Directory{Path: own, Attributes: modules.Root(0o755)},
		modules.Directory{Path: rulesFolder, Attributes: modules.Root(0o755)},
		modules.File{Path: passwordPath, Content: r.Password.Reveal(), Attributes: private},
		modules.File{Path: alertsPath, Content: written + rules, Attributes: modules.Root(0o644),
			Validate: []string{"promtool", "check", "rules", "{}"}},
	); err != nil {
		return err
	}
	if err := writeTargets(ctx, t); err != nil {
		return err
	}
	if err := r.alertmanager(t.View).Apply(ctx, t, r.routes(private)); err != nil {
		return err
	}
	if err := r.prometheus().Apply(ctx, t, r.configuration(t.View)); err != nil {
		return err
	}
	if err := t.Ensure(ctx, stale...); err != nil { // when Prometheus no longer needs them to start
		return err
	}
	return r.show(ctx, t)
}

// configuration is that of Prometheus.
func (r *Role) configuration(v *runner.View) modules.Module {
	data := map[string]any{
		"ScrapeInterval": r.ScrapeInterval, "EvaluationInterval": r.EvaluationInterval, "Alerts": alertsPath,
		"Rules": rulesFolder, "Cluster": v.Cluster, "Host": v.Host.Name,
		"Alertmanager": r.AlertmanagerPort, "Prometheus": r.PrometheusPort, "Scraper": scraper, "Password": passwordPath,
		"Jobs": jobs(v), "Several": len(v.Related(runner.IsWatched)) > 0,
	}
	return modules.Template{
		Path: prometheusPath, Text: prometheusText, Data: data, Attributes: modules.Root(0o644),
		Validate: []string{"promtool", "check", "config", "{}"},
	}
}

// authority is the file by which Prometheus knows the cluster's certificates.
func authority(v *runner.View) string {
	if !certified(v) {
		return ""
	}
	return pki.AuthorityPath
}

// prometheus is Prometheus in the frame of all services. It reads the files of targets by
// itself, and the others by a reload.
func (r *Role) prometheus() service.Service {
	return service.Service{
		Title: "Prometheus", Packages: apt.Packages{Names: []string{prometheus}, Hold: true, Services: []string{prometheus}},
		Unit: modules.Service{Name: prometheus, RestartAtOnce: true,
			Reload: []string{prometheusPath, alertsPath, rulesFolder}},
		DropIn: overriding(fmt.Sprintf("/usr/bin/prometheus --config.file=%s "+
			"--storage.tsdb.path=/var/lib/prometheus/metrics2/ "+
			"--storage.tsdb.retention.time=%dd --storage.tsdb.retention.size=%dGB --web.listen-address=127.0.0.1:%d",
			prometheusPath, r.RetentionDays, r.RetentionMaxGB, r.PrometheusPort)),
	}
}

// overriding is a drop-in that replaces the command of a package's unit.
func overriding(command string) string {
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

// group is an element of a file of targets.
type group struct {
	Targets []string          `yaml:"targets"`
	Labels  map[string]string `yaml:"labels"`
}

// The jobs by which Prometheus asks for metrics. Each further one is for certificates that have a
// name of their own, and is called by that.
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

// job asks one kind of endpoint in one cluster. Clusters share no job, so that the authority of
// one vouches for no host of another.
type job struct {
	Cluster   runner.Watched
	Kind      string // what jobOf returns for its endpoints
	Name      string
	Targets   string // their file
	Authority string // the file by which they are verified; "" without TLS
}

// jobs returns those of all clusters that a monitor host watches.
func jobs(v *runner.View) []job {
	var list []job
	for _, c := range watched(v) {
		for _, kind := range kinds(c) {
			list = append(list, newJob(v, c, kind))
		}
	}
	return list
}

func newJob(v *runner.View, c runner.Watched, kind string) job {
	if c.Name == v.Cluster {
		return job{Cluster: c, Kind: kind, Name: kind, Targets: own + "/" + kind + ".yml", Authority: authority(v)}
	}
	name := c.Name + "." + kind
	j := job{Cluster: c, Kind: kind, Name: name, Targets: othersFolder + "/" + name + ".yml"}
	if c.Authority != "" {
		j.Authority = authorityOf(c.Name)
	}
	return j
}

// kinds returns the two that are always there, and then the others.
func kinds(c runner.Watched) []string {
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

// writeTargets writes the files that the jobs read.
func writeTargets(ctx context.Context, t *runner.Target) error {
	if err := knowOthers(ctx, t); err != nil {
		return err
	}
	for _, j := range jobs(t.View) {
		text, err := j.targets()
		if err != nil {
			return err
		}
		if err := t.Ensure(ctx,
			modules.File{Path: j.Targets, Content: written + text, Attributes: modules.Root(0o644)}); err != nil {
			return err
		}
	}
	return nil
}

// targets are the endpoints of a job, which the roles of all hosts claim.
func (j job) targets() (string, error) {
	list := []group{}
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
			list = append(list, group{Targets: []string{e.Address.Host.String()}, Labels: labels})
		}
	}
	text, err := yaml.Marshal(list)
	return string(text), err
}

// othersFolder has the targets and the authorities of other clusters. The name of each file begins
// with that of its cluster and a dot, which no cluster has in its name.
const othersFolder = own + "/clusters"

func authorityOf(cluster string) string { return othersFolder + "/" + cluster + ".crt" }

// watched returns the clusters that a monitor host watches, its own first.
func watched(v *runner.View) []runner.Watched {
	return append([]runner.Watched{{Name: v.Cluster, Hosts: v.Peers()}}, v.Related(runner.IsWatched)...)
}

// knowOthers writes the authorities of other clusters. While one replaces another, Prometheus
// knows both, until rotate-ca.yml has had it forget the old one.
func knowOthers(ctx context.Context, t *runner.Target) error {
	if len(t.Related(runner.IsWatched)) == 0 {
		return nil
	}
	steps := []modules.Module{modules.Directory{Path: othersFolder, Attributes: modules.Root(0o755)}}
	for _, c := range t.Related(runner.IsWatched) {
		before, err := t.ReadFile(ctx, authorityOf(c.Name), 0)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case c.Next != "" && string(before) == c.Next:
			steps = append(steps, known(c.Name, c.Next))
		case c.Authority != "":
			steps = append(steps, known(c.Name, c.Authority))
		}
	}
	return t.Ensure(ctx, steps...)
}

// known is the file by which Prometheus verifies a cluster. It reads it again by itself.
func known(cluster, certificates string) modules.Module {
	return modules.File{Path: authorityOf(cluster), Content: certificates, Attributes: modules.Root(0o644)}
}

// rotating reports whether this run of rotate-ca.yml replaces the authority of a cluster.
func rotating(c runner.Watched) bool { return c.InRun && c.Next != "" }

func watchesRotation(v *runner.View) bool {
	return slices.ContainsFunc(v.Related(runner.IsWatched), rotating)
}

// forgetOld removes the authorities that this run has replaced.
func forgetOld(ctx context.Context, t *runner.Target) error {
	var steps []modules.Module
	for _, c := range t.Related(runner.IsWatched) {
		if rotating(c) {
			steps = append(steps, known(c.Name, c.Next))
		}
	}
	return t.Ensure(ctx, steps...)
}

// leftovers returns the steps that delete files of other clusters which no job reads any more.
func leftovers(ctx context.Context, t *runner.Target, wanted []job) ([]modules.Module, error) {
	names, err := t.ReadDir(ctx, othersFolder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var steps []modules.Module
	var gone []string
	for _, name := range names {
		path := othersFolder + "/" + name
		if !slices.ContainsFunc(wanted, func(j job) bool { return path == j.Targets || path == j.Authority }) {
			steps = append(steps, modules.File{Path: path, Absent: true})
		}
		cluster, found := strings.CutSuffix(name, "."+exporters+".yml")
		if found && !slices.ContainsFunc(wanted, func(j job) bool { return j.Cluster.Name == cluster }) {
			gone = append(gone, cluster)
		}
	}
	return steps, letGo(t, strings.Join(gone, ", "))
}

// letGo warns of clusters that lose their targets, and refuses if they may only seem to be gone.
func letGo(t *runner.Target, clusters string) error {
	switch {
	case clusters == "":
	case t.Watch.Unread != "":
		return runner.Refuse("%s would no longer watch %s, perhaps only because %s cannot be read: correct that file; "+
			"a run without --limit says what is wrong with it",
			t.Host.Name, clusters, t.Watch.Unread)
	default:
		t.Warn("%s stops watching %s. If that is a mistake, see that the run has all files of the inventory and "+
			"pgmonitor.watched_by, and run site.yml again", t.Host.Name, clusters)
	}
	return nil
}
