package pgmonitor

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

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
		return runner.Refuse("%s would no longer watch %s, perhaps only because %s cannot be read: correct that file; a run without --limit says what is wrong with it",
			t.Host.Name, clusters, t.Watch.Unread)
	default:
		t.Warn("%s stops watching %s. If that is a mistake, see that the run has all files of the inventory and pgmonitor.watched_by, and run site.yml again", t.Host.Name, clusters)
	}
	return nil
}
