// Package reboot implements reboot.yml and system-upgrade.yml on one host.
//
// Their state is a file on each host, not procedure state in etcd: the cluster is usable at every point, and a host
// that does not come back must not keep repairs or a restore from running.
package reboot

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/updates"
	"github.com/pgrun/pgrun/runner"
)

// The rolling actions.
const (
	ActionReboot = "reboot"
	ActionUpdate = "update"
)

// outageVariable lets a host reboot although the cluster cannot do without it.
const outageVariable = "outage"

// Work holds what reboots need from the os section.
type Work struct {
	Timeout time.Duration
}

// Actions returns the actions of both playbooks.
func (w Work) Actions() []runner.Action {
	consent := runner.OptionalConsent()
	consent.When = outageVariable
	takes := []runner.Variable{{
		Name: outageVariable, Form: "true", What: "true, to reboot also a host that the cluster cannot do without",
		Valid: validateTrue,
	}, consent}
	ofRelease := []runner.Variable{updates.ReleaseVariable(), collation.ReindexVariable(validateTrue)}
	return []runner.Action{
		{
			Name: ActionReboot, OneByOne: true, Takes: takes, Due: findRebootDue, Rank: rankHost,
			Early: checkReboot, Before: checkReboot,
			Do: func(ctx context.Context, t *runner.Target) error { return w.rebootHost(ctx, t, requested) },
		},
		{Name: "download-updates", Unanimous: true, Takes: ofRelease[:1], Do: downloadUpdates},
		{
			Name: ActionUpdate, OneByOne: true, Takes: slices.Concat(takes, ofRelease), Due: findUpdateDue, Rank: rankHost,
			Early: checkUpdate, Before: checkUpdate, Do: w.updateHost,
		},
		{Name: platform.ActionRebooted, Due: findUnfinished, Early: w.refusePending, Do: w.finishReboot},
		{Name: "close-reboots", Do: closeRun},
	}
}

func validateTrue(_ *runner.View, value string) error {
	if value != "true" {
		return fmt.Errorf("%q is not valid: use \"true\", or omit the variable", value)
	}
	return nil
}

func rankHost(ctx context.Context, o *runner.Observer) (int, error) { return o.RankReboot(ctx) }

const requested = "requested"

func findRebootDue(ctx context.Context, o *runner.Observer) (string, error) {
	s, err := readState(ctx, o)
	if err != nil {
		return "", err
	}
	if s.hasRebooted() || o.Host.Parked {
		return "", nil
	}
	return requested, nil
}

// checkReboot refuses unless the cluster stays in service without this host, or the operator accepts the outage.
func checkReboot(ctx context.Context, o *runner.Observer) error {
	if o.Local {
		return runner.Refusing("pgrun does not reboot the machine that it runs on")
	}
	if err := o.CheckReboot(ctx); err != nil {
		return err
	}
	risks, err := findOutage(ctx, o)
	if err != nil {
		return err
	}
	return risks.Err()
}

func findOutage(ctx context.Context, o *runner.Observer) (risks override.Risks, err error) {
	reasons, err := o.ListOutages(ctx)
	if err != nil || len(reasons) == 0 {
		return risks, err
	}
	risks.Add(o, override.Option{Variable: outageVariable, Value: "true"},
		runner.Refusing("cluster %s cannot do without %s while it reboots", o.Cluster, o.Host.Name).
			Because("clients have an outage until it is back: %s", strings.Join(reasons, "; ")).
			Next("leave the host out with --limit"))
	return risks, nil
}

func downloadUpdates(ctx context.Context, t *runner.Target) error {
	if t.Host.Parked {
		return nil
	}
	return updates.Download(ctx, t)
}

func findUpdateDue(ctx context.Context, o *runner.Observer) (string, error) {
	if o.Host.Parked {
		return "", nil
	}
	pending, err := updates.Find(ctx, o)
	if err != nil {
		return "", err
	}
	if len(pending.Packages) > 0 {
		return fmt.Sprintf("updates: %d", len(pending.Packages)), nil
	}
	return updates.ExplainReboot(ctx, o, nil)
}

// predictReboot returns why the host needs a reboot once its updates are installed, or "".
func predictReboot(ctx context.Context, o *runner.Observer) (updates.Pending, string, error) {
	pending, err := updates.Find(ctx, o)
	if err != nil {
		return pending, "", err
	}
	why, err := updates.ExplainReboot(ctx, o, pending.Packages)
	return pending, why, err
}

func checkUpdate(ctx context.Context, o *runner.Observer) error {
	pending, why, err := predictReboot(ctx, o)
	if err != nil {
		return err
	}
	if err := pending.RefuseUnsafe(o.View); err != nil {
		return err
	}
	if why == "" {
		return nil
	}
	return checkReboot(ctx, o)
}

func (w Work) updateHost(ctx context.Context, t *runner.Target) error {
	pending, why, err := predictReboot(ctx, t.Observer)
	if err != nil {
		return err
	}
	if len(pending.Packages) > 0 {
		if why, err = installUpdates(ctx, t, pending, why); err != nil {
			return err
		}
	}
	if why == "" {
		return nil
	}
	return w.rebootHost(ctx, t, why)
}

// installUpdates returns why the host needs a reboot afterwards, or "".
func installUpdates(ctx context.Context, t *runner.Target, pending updates.Pending, predicted string) (string, error) {
	if t.Check {
		pending.Announce(t)
		return predicted, t.Ensure(ctx, pending.Install(t.View, predicted))
	}
	// A host that will reboot anyway hands over first, so that a bad update hits a host that no client needs.
	if predicted != "" {
		if err := evacuateHost(ctx, t); err != nil {
			return "", err
		}
	}
	if err := t.Ensure(ctx, pending.Install(t.View, predicted)); err != nil {
		return "", err
	}
	t.Report("updated "+pending.Summarize(), 0)
	return updates.ExplainReboot(ctx, t.Observer, nil)
}
