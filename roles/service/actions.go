package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// Of returns the service of a host.
type Of func(v *runner.View) Service

// Actions returns the actions that every service has. "ready" and "download" prepare an upgrade on all hosts at once.
// "restart" and "upgrade" act on one host at a time. "status" is read-only. "healthy" refuses if the service is
// unhealthy, and "recovered" waits until it is healthy.
func Actions(of Of) []runner.Action {
	return []runner.Action{
		{Name: "status", Show: bindQuery(of, Service.Status)},
		{Name: "healthy", Do: of.bindAction(Service.refuseUnhealthy)},
		{Name: "recovered", Do: of.bindAction(Service.awaitHealthy)},
		{Name: "ready", Do: of.bindAction(Service.checkReady)},
		{Name: "download", Alike: bindQuery(of, Service.candidateVersions), Do: of.bindAction(Service.downloadPackages)},
		{
			Name: "restart", OneByOne: true, Restarts: true,
			Due: bindQuery(of, Service.restartDue), Rank: bindQuery(of, Service.hostRank), Gate: of.checkGate,
			Do: of.bindAction(Service.runRestart),
		},
		{
			Name: "upgrade", OneByOne: true,
			Due: bindQuery(of, Service.upgradeDue), Rank: bindQuery(of, Service.hostRank), Gate: of.checkGate,
			Do: of.bindAction(Service.runUpgrade),
		},
	}
}

// Reload returns the action that makes a service reload its changed files. It is for rotate-ca.yml, which applies no
// roles.
func Reload(of Of) runner.Action {
	return runner.Action{Name: "reload", Do: of.bindAction(func(s Service, ctx context.Context, t *runner.Target) error {
		return s.loadFiles(ctx, t)
	})}
}

func (of Of) bindAction(act func(Service, context.Context, *runner.Target) error) func(context.Context,
	*runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error { return act(of(t.View).forSystem(t.Facts), ctx, t) }
}

func bindQuery[T any](of Of, question func(Service, context.Context, *runner.Observer) (T, error)) func(context.Context,
	*runner.Observer) (T, error) {
	return func(ctx context.Context, o *runner.Observer) (T, error) {
		return question(of(o.View).forSystem(o.Facts), ctx, o)
	}
}

func (of Of) checkGate(ctx context.Context, o *runner.Observer) error {
	if s := of(o.View); s.Well != nil {
		return s.Well(ctx, o)
	}
	return nil
}

func (s Service) hostRank(ctx context.Context, o *runner.Observer) (int, error) {
	if s.Rank == nil {
		return 0, nil
	}
	return s.Rank(ctx, o)
}

// checkReady refuses an upgrade while the service is unhealthy.
func (s Service) checkReady(ctx context.Context, t *runner.Target) error {
	if s.Well == nil {
		return nil
	}
	switch err := s.Well(ctx, t.Observer); {
	case runner.IsRefused(err): // a refusal already includes advice
		return err
	case err != nil:
		return s.refuseUpgrade(t, err)
	}
	if s.Warn != nil {
		s.Warn(ctx, t)
	}
	return nil
}

func (s Service) refuseUpgrade(t *runner.Target, err error) error {
	return runner.Refusing("cannot upgrade %s on %s while it is unhealthy", s.Title, t.Host.Name).Because("%v", err).
		Next("to see the cause, run `pgrun status`").Next("or, to repair it, run `pgrun site.yml`")
}

// candidateVersions returns the package versions that an upgrade would install, so that the caller can check that all
// hosts get the same ones. It returns nil if the inventory pins a version.
func (s Service) candidateVersions(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	if installed, err := s.isInstalled(ctx, o); !installed || len(s.Packages.Versions) > 0 {
		return nil, err
	}
	return apt.UpstreamCandidates(ctx, o, s.Packages.Names[0])
}

// downloadPackages fetches the packages in advance, so that the upgrade itself is short.
func (s Service) downloadPackages(ctx context.Context, t *runner.Target) error {
	if installed, err := s.isInstalled(ctx, t); !installed || t.Host.Guest() {
		return err
	}
	if err := t.Ensure(ctx, apt.Lists{MaxAge: time.Hour}); err != nil {
		return err
	}
	if err := s.checkCandidate(ctx, t.Observer); err != nil {
		return err
	}
	fetch := s.latestPackages()
	fetch.Fetch = true
	return t.Ensure(ctx, fetch)
}

func (s Service) checkCandidate(ctx context.Context, o *runner.Observer) error {
	if s.Suits == nil {
		return nil
	}
	return s.Suits(ctx, o)
}

// isInstalled reports whether there is anything to upgrade. A new host is left to site.yml, which also writes the
// configuration.
func (s Service) isInstalled(ctx context.Context, r modules.Reader) (bool, error) {
	version, err := apt.InstalledVersion(ctx, r, s.Packages.Names[0])
	return version != "", err
}

func (s Service) isPresent(ctx context.Context, o *runner.Observer) (bool, error) {
	if s.Present == nil {
		return true, nil
	}
	return s.Present(ctx, o)
}

func (s Service) restartDue(ctx context.Context, o *runner.Observer) (string, error) {
	if present, err := s.isPresent(ctx, o); err != nil || !present {
		return "", err
	}
	var all []string
	for _, unit := range append([]modules.Service{s.Running()}, s.More...) {
		_, stale, err := unit.Stale(ctx, o)
		if err != nil {
			return "", err
		}
		all = append(all, slices.DeleteFunc(stale, func(name string) bool { return slices.Contains(all, name) })...)
	}
	if len(all) == 0 {
		return "", nil
	}
	return strings.Join(all, ", ") + " changed since " + s.Title + " started", nil
}

func (s Service) runRestart(ctx context.Context, t *runner.Target) error {
	why, err := s.restartDue(ctx, t.Observer)
	if err != nil || why == "" {
		return err
	}
	t.Plan(s.Outage, "%s restarts: %s", s.Title, why)
	unit := modules.Restart{Service: s.Running(), Why: why}
	if s.Restart != nil {
		return s.Restart(ctx, t, unit)
	}
	return t.Ensure(ctx, unit)
}

// upgradeDue returns the reason for an upgrade, or "" if none is due. An upgrade is also due if the newest version is
// installed but not yet running, so that the next run finishes an interrupted upgrade.
func (s Service) upgradeDue(ctx context.Context, o *runner.Observer) (string, error) {
	if present, err := s.isPresent(ctx, o); err != nil || !present {
		return "", err
	}
	if installed, err := s.isInstalled(ctx, o); !installed {
		return "", err
	}
	change, err := s.latestPackages().Check(ctx, o)
	if err != nil {
		return "", err
	}
	if change != nil {
		return change.Summary, nil
	}
	if s.Versions == nil {
		return s.restartDue(ctx, o)
	}
	why, err := s.versionMismatch(ctx, o)
	if err != nil {
		return "", fmt.Errorf("cannot determine the version of the running %s: %w", s.Title, err)
	}
	return why, nil
}

// runUpgrade installs the newest version, tests it, and starts it.
func (s Service) runUpgrade(ctx context.Context, t *runner.Target) error {
	before, err := s.runningVersion(ctx, t)
	if err != nil {
		return err
	}
	if err := s.checkCandidate(ctx, t.Observer); err != nil {
		return err
	}
	change, err := s.latestPackages().Check(ctx, t)
	if err != nil {
		return err
	}
	if t.Check && change != nil && s.Versions == nil {
		t.Plan(s.Outage, "%s restarts: %s", s.Title, change.Summary)
	}
	if err := t.Ensure(ctx, packaged.Install(t.View, s.latestPackages())); err != nil {
		return err
	}
	if err := s.activateInstalled(ctx, t); err != nil || t.Check {
		return err
	}
	after, err := s.runningVersion(ctx, t)
	if err != nil {
		return err
	}
	t.ReportValues(s.Title+" "+versions.FromTo(before, after), 0, values.Versions(before, after))
	return nil
}

// activateInstalled switches the service to the installed version.
func (s Service) activateInstalled(ctx context.Context, t *runner.Target) error {
	if s.Versions == nil {
		return s.runRestart(ctx, t)
	}
	if len(s.Trial) > 0 {
		trial := modules.Run{
			Label: modules.Verb("test").Of("the configuration with the new version of " + s.Title),
			Name:  "the new version accepts the configuration", Command: modules.Command{Argv: s.Trial},
			Needed: s.versionMismatch,
		}
		if err := t.Ensure(ctx, trial); err != nil {
			return err
		}
	}
	return s.RunInstalled(ctx, t)
}

// runningVersion returns the running version, or the installed one if the service cannot report it.
func (s Service) runningVersion(ctx context.Context, r modules.Reader) (string, error) {
	if s.Version != nil {
		return s.Version(ctx, r)
	}
	if s.Versions == nil {
		return apt.InstalledVersion(ctx, r, s.Packages.Names[0])
	}
	running, _, err := s.Versions(ctx, r)
	return running, err
}

// AtOnce adapts the actions for a service that no client depends on: all hosts restart and upgrade it at the same time.
func AtOnce(actions []runner.Action) []runner.Action {
	for i := range actions {
		actions[i].OneByOne, actions[i].Gate, actions[i].Rank = false, nil, nil
	}
	return actions
}
