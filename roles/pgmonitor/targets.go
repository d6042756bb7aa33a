package pgmonitor

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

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
		if err := t.Ensure(ctx, modules.File{Path: j.Targets, Content: written + text, Attributes: modules.Root(0o644)}); err != nil {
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
			if jobOf(e) != j.Kind {
				continue
			}
			labels := map[string]string{"job": e.Job, "cluster": j.Cluster.Name, "instance": p.Name, "__scheme__": e.Address.Scheme}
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
