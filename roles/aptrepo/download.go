package aptrepo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/packages/bundle/download"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// downloadAction makes a bundle. The controller runs it on one host, and tells that what the others need.
func (r *Role) downloadAction() runner.Action {
	return runner.Action{Name: bundle.DownloadAction, Do: r.downloadBundle, Takes: []runner.Variable{{
		Name: bundle.ToVariable, Form: "DIR", What: "the bundle's directory on this machine", Required: true,
	}}}
}

// Bounded: package lists do not grow with the database.
func (r *Role) downloadBundle(ctx context.Context, t *runner.Target) error {
	c := bundle.From(ctx)
	sources, err := r.listSources(ctx, t)
	if err != nil {
		return err
	}
	job := bundleJob{client: c, info: bundle.Info{Format: bundle.Format, System: c.System, Source: r.origin()}}
	defer job.close()
	if err := t.Ensure(ctx,
		modules.Always("package lists", modules.Change{
			Label:   modules.VerbWait.Of("for the sources' package lists"),
			Summary: "for the sources' package lists", Waits: true, Deadline: download.Deadline,
			Apply: func(ctx context.Context, h modules.Host) error { return job.resolve(ctx, h, sources) },
		}),
		modules.Func{Name: "bundle " + c.Path, Find: job.findChange},
	); err != nil || t.Check {
		return err
	}
	if dropped := job.difference.Dropped; len(dropped) > 0 {
		t.Warn("the bundle no longer lists these files, which were damaged or missing: %s", strings.Join(dropped, ", "))
	}
	t.ReportValues(fmt.Sprintf("%s has %d packages (%d MB) for %s, from the source %s; %s lists them. "+
		"To install from it: apt_repo: {source: bundle, path: %[1]s, from: %[5]s}",
		c.Path, job.difference.Packages, job.difference.Size/1e6, c.System, job.info.Source, bundle.SumsFile), 0,
		runner.Values{
			Fields:  values.Fields{"path": c.Path},
			Figures: values.Figures{"packages": int64(job.difference.Packages), "size_bytes": job.difference.Size},
		})
	return job.workspace.Remove()
}

// listSources returns the host's own sources and the inventory's, without setting the latter up on the host.
func (r *Role) listSources(ctx context.Context, t *runner.Target) (download.Sources, error) {
	var sources download.Sources
	var own apt.Repository
	if r.origin() != sourceDistribution {
		own = r.buildRepository(t.Facts.Codename)
		key, err := apt.ParseSigningKey(own.Key)
		if err != nil {
			return sources, err
		}
		certificates, err := modules.Lookup(ctx, t, "/etc/ssl/certs/ca-certificates.crt")
		if err != nil {
			return sources, err
		}
		if certificates == nil && len(r.URIs) == 0 { // a bare container; the signature is what apt trusts anyway
			own.URIs = []string{strings.Replace(pgdgURI, "https:", "http:", 1)}
		}
		sources.Key = key.Text()
		sources.Own = fmt.Sprintf("Types: deb\nURIs: %s\nSuites: %s\nComponents: %s\n",
			strings.Join(own.URIs, " "), strings.Join(own.Suites, " "), strings.Join(own.Components, " "))
	}
	files, err := sourceFiles(ctx, t)
	if err != nil {
		return sources, err
	}
	for _, file := range files {
		text, err := t.ReadFile(ctx, file, modules.MaxFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return sources, err
		}
		// A file that only repeats the inventory's repository would conflict with it.
		if slices.ContainsFunc(parseSources(file, string(text)), func(s source) bool {
			uri, _ := s.findOverlap(own)
			return uri == ""
		}) {
			sources.Files = append(sources.Files, file)
		}
	}
	return sources, nil
}

// bundleJob is the state that the steps of downloadBundle share.
type bundleJob struct {
	client     *bundle.Client
	info       bundle.Info
	workspace  *download.Workspace // nil in check mode
	index      bundle.Index
	difference bundle.Difference
}

func (j *bundleJob) close() {
	if j.workspace != nil {
		j.workspace.Close()
	}
}

func (j *bundleJob) resolve(ctx context.Context, h modules.Host, sources download.Sources) (err error) {
	if j.workspace, err = download.Open(ctx, h, sources); err != nil {
		return err
	}
	j.index, err = j.workspace.Resolve(ctx, j.client.Needs)
	return err
}

func (j *bundleJob) findChange(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
	change := &modules.Change{
		Label:    modules.Verb("download").Of("packages into bundle " + j.client.Path),
		Deadline: download.Deadline, Apply: j.transfer,
	}
	if j.workspace == nil {
		var all modules.PackageNeeds
		for _, needs := range j.client.Needs {
			all = all.Add(needs)
		}
		change.Summary = "what it lacks of these, with their dependencies: " + strings.Join(all.Required, ", ")
		change.Label.Reason = change.Summary
		return change, nil
	}
	var err error
	if j.difference, err = j.client.Offer(ctx, bundle.Listing{Info: j.info, Index: j.index.Text()}); err != nil {
		return nil, runner.Refusing("%w", err)
	}
	if !j.difference.Changes {
		return nil, nil
	}
	lacking := j.index.Select(j.difference.Lacking)
	change.Summary = fmt.Sprintf("%d of %d packages are new (%d MB)", len(lacking), len(j.index), lacking.Size()/1e6)
	change.Label.Reason = change.Summary
	change.After = []byte(strings.Join(j.difference.Lacking, "\n") + "\n")
	return change, nil
}

func (j *bundleJob) transfer(ctx context.Context, _ modules.Host) error {
	lacking := j.index.Select(j.difference.Lacking)
	modules.Status(ctx, "downloading %d MB", lacking.Size()/1e6)
	if err := j.workspace.Download(ctx, lacking); err != nil {
		return err
	}
	return j.client.SendFiles(ctx, j.workspace.Packages(), lacking, func(percent int64) {
		modules.Status(ctx, "%d %% sent to the controller", percent)
	})
}
