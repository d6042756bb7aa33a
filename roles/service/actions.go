package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Of returns the service of a host.
type Of func(v *runner.View) Service

// Actions returns the actions that every service has: ready and download prepare
// an upgrade on all hosts at once; restart and upgrade act on one host at a time; status
// only looks; healthy refuses where the service is not well, and recovered waits until it is.
func Actions(of Of) []runner.Action {
	return []runner.Action{
		{Name: "status", Show: ask(of, Service.status)},
		{Name: "healthy", Do: of.do(Service.healthy)},
		{Name: "recovered", Do: of.do(Service.recovered)},
		{Name: "ready", Do: of.do(Service.ready)},
		{Name: "download", Alike: ask(of, Service.onOffer), Do: of.do(Service.download)},
		{
			Name: "restart", OneByOne: true, Restarts: true,
			Due: ask(of, Service.restartDue), Rank: ask(of, Service.rank), Gate: of.gate, Do: of.do(Service.restart),
		},
		{
			Name: "upgrade", OneByOne: true,
			Due: ask(of, Service.upgradeDue), Rank: ask(of, Service.rank), Gate: of.gate, Do: of.do(Service.upgrade),
		},
	}
}

// Reload returns the action that has a service read its changed files again. It is for
// rotate-ca.yml, which applies no roles.
func Reload(of Of) runner.Action {
	return runner.Action{Name: "reload", Do: of.do(func(s Service, ctx context.Context, t *runner.Target) error {
		return t.Ensure(ctx, s.Running())
	})}
}

func (of Of) do(act func(Service, context.Context, *runner.Target) error) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error { return act(of(t.View).on(t.Facts), ctx, t) }
}

func ask[T any](of Of, question func(Service, context.Context, *runner.Observer) (T, error)) func(context.Context, *runner.Observer) (T, error) {
	return func(ctx context.Context, o *runner.Observer) (T, error) {
		return question(of(o.View).on(o.Facts), ctx, o)
	}
}

func (of Of) gate(ctx context.Context, o *runner.Observer) error {
	if s := of(o.View); s.Well != nil {
		return s.Well(ctx, o)
	}
	return nil
}

func (s Service) rank(ctx context.Context, o *runner.Observer) (int, error) {
	if s.Rank == nil {
		return 0, nil
	}
	return s.Rank(ctx, o)
}

// ready refuses an upgrade while the service does not do its work.
func (s Service) ready(ctx context.Context, t *runner.Target) error {
	if s.Well == nil {
		return nil
	}
	switch err := s.Well(ctx, t.Observer); {
	case runner.IsRefused(err): // it says itself what to do
		return err
	case err != nil:
		return s.unfit(t, err)
	}
	if s.Warn != nil {
		s.Warn(ctx, t)
	}
	return nil
}

func (s Service) unfit(t *runner.Target, err error) error {
	return runner.Refusing("%s on %s is not fit for an upgrade: %w", s.Title, t.Host.Name, err).
		Next("see `systemctl status %s` there", strings.TrimSuffix(s.Unit.Name, ".service")).
		Next("or run site.yml to repair it")
}

// onOffer is what the hosts compare before an upgrade: all must get the same
// version. One that the inventory fixes is the operator's decision.
func (s Service) onOffer(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	if len(s.Packages.Versions) > 0 {
		return nil, nil
	}
	return apt.UpstreamCandidates(ctx, o, s.Packages.Names[0])
}

// download fetches the packages, so that the upgrade itself is short.
func (s Service) download(ctx context.Context, t *runner.Target) error {
	if t.Host.Guest() {
		return nil
	}
	if err := t.Ensure(ctx, apt.Lists{MaxAge: time.Hour}); err != nil {
		return err
	}
	if err := s.suits(ctx, t.Observer); err != nil {
		return err
	}
	fetch := s.newest()
	fetch.Fetch = true
	return t.Ensure(ctx, fetch)
}

func (s Service) suits(ctx context.Context, o *runner.Observer) error {
	if s.Suits == nil {
		return nil
	}
	return s.Suits(ctx, o)
}

func (s Service) present(ctx context.Context, o *runner.Observer) (bool, error) {
	if s.Present == nil {
		return true, nil
	}
	return s.Present(ctx, o)
}

func (s Service) restartDue(ctx context.Context, o *runner.Observer) (string, error) {
	if present, err := s.present(ctx, o); err != nil || !present {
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

func (s Service) restart(ctx context.Context, t *runner.Target) error {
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

// upgradeDue is due as well when the newest version is installed and another one
// runs: the next run finishes an upgrade that was cut short.
func (s Service) upgradeDue(ctx context.Context, o *runner.Observer) (string, error) {
	if present, err := s.present(ctx, o); err != nil || !present {
		return "", err
	}
	if installed, err := apt.InstalledVersion(ctx, o, s.Packages.Names[0]); err != nil || installed == "" {
		return "", err // site.yml installs it, with its files
	}
	change, err := s.newest().Check(ctx, o)
	if err != nil {
		return "", err
	}
	if change != nil {
		return change.Summary, nil
	}
	if s.Versions == nil {
		return s.restartDue(ctx, o)
	}
	why, err := s.other(ctx, o)
	if err != nil {
		return "", fmt.Errorf("version of the running %s: %w", s.Title, err)
	}
	return why, nil
}

// upgrade installs the newest version, tries it, and has it run.
func (s Service) upgrade(ctx context.Context, t *runner.Target) error {
	before, err := s.version(ctx, t)
	if err != nil {
		return err
	}
	if err := s.suits(ctx, t.Observer); err != nil {
		return err
	}
	change, err := s.newest().Check(ctx, t)
	if err != nil {
		return err
	}
	if t.Check && change != nil && s.Versions == nil {
		t.Plan(s.Outage, "%s restarts: %s", s.Title, change.Summary)
	}
	if err := t.Ensure(ctx, Install(t.View, s.newest())); err != nil {
		return err
	}
	if err := s.renew(ctx, t); err != nil || t.Check {
		return err
	}
	after, err := s.version(ctx, t)
	if err != nil {
		return err
	}
	t.Report(s.Title+" "+apt.FromTo(before, after), 0)
	return nil
}

// renew has the installed version run.
func (s Service) renew(ctx context.Context, t *runner.Target) error {
	if s.Versions == nil {
		return s.restart(ctx, t)
	}
	if len(s.Trial) > 0 {
		trial := modules.Run{Name: "the new version takes the configuration", Command: modules.Command{Argv: s.Trial}, Needed: s.other}
		if err := t.Ensure(ctx, trial); err != nil {
			return err
		}
	}
	return s.RunInstalled(ctx, t)
}

// version is the one that runs, as far as the service tells.
func (s Service) version(ctx context.Context, r modules.Reader) (string, error) {
	if s.Version != nil {
		return s.Version(ctx, r)
	}
	if s.Versions == nil {
		return apt.InstalledVersion(ctx, r, s.Packages.Names[0])
	}
	running, _, err := s.Versions(ctx, r)
	return running, err
}

// AtOnce returns the actions of a service that no client waits for. All hosts restart and
// upgrade it at the same time.
func AtOnce(actions []runner.Action) []runner.Action {
	for i := range actions {
		actions[i].OneByOne, actions[i].Gate, actions[i].Rank = false, nil, nil
	}
	return actions
}
