package pgmonitor

import (
	"context"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Apply runs the exporters of the host, and on a monitor host what collects the metrics.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if collects(t.View) {
		if err := refuseForeign(ctx, t.Observer); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, modules.User{Name: account(t.View), System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: folder, Attributes: modules.Root(0o755)},
		modules.Directory{Path: textFilesParent, Attributes: modules.Root(0o755)},
		modules.Directory{Path: TextFilesOf(t.View), Attributes: modules.Root(0o755)},
		r.web(t.View),
		certificates(t.View),
	}
	if t.Host.In("postgres") {
		steps = append(steps, queries(t.View), synchronous(t.View))
	}
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	if err := r.export(ctx, t); err != nil {
		return err
	}
	if err := watchHost(ctx, t); err != nil {
		return err
	}
	if !collects(t.View) {
		return nil
	}
	return r.collect(ctx, t)
}

// export runs the exporters, and waits until they answer.
func (r *Role) export(ctx context.Context, t *runner.Target) error {
	var running []exporter
	for _, e := range r.exporters(t.View) {
		if e.name == poolerExporter {
			fit, err := decidePooler(ctx, t)
			if err != nil {
				return err
			}
			if !fit {
				continue
			}
		}
		if err := e.run(ctx, t); err != nil {
			return err
		}
		running = append(running, e)
	}
	var units []string
	for _, e := range running {
		units = append(units, e.unit(t.View))
	}
	met := func(ctx context.Context, o modules.Reader) (string, error) {
		for _, e := range running {
			if err := r.answers(ctx, o, e, t.View); err != nil {
				return "", err
			}
		}
		return "", nil
	}
	return t.Ensure(ctx, modules.Until{Name: "the exporters answer", Met: met, Failed: journal.CrashLoop(units...)})
}

// run installs an exporter and starts it.
func (e exporter) run(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, service.Install(t.View, e.packages())); err != nil {
		return err
	}
	arguments, err := e.arguments(ctx, t)
	if err != nil {
		return err
	}
	web, err := e.webArgument(ctx, t.Observer)
	if err != nil {
		return err
	}
	return e.service(t.View, append([]string{web}, arguments...)).Apply(ctx, t)
}

// answers passes when an exporter runs and takes the password. Whether it gets anywhere is for
// the alerts to say: a replica may be copied for hours.
func (r *Role) answers(ctx context.Context, o modules.Reader, e exporter, v *runner.View) error {
	answer, err := o.Get(ctx, r.ask(e, v))
	if err == nil && answer.Status == 401 {
		err = errors.New("it refuses the password")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", e.title, err)
	}
	return nil
}
