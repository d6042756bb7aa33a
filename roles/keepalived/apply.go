package keepalived

import (
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed drop-in.conf
var dropInText string

// shield keeps keepalived from what it has no need of.
const shield = `ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`

// Apply runs keepalived. HAProxy comes after it, because it may have to listen on an
// address that another balancer has.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	content, err := r.page(t.View, interfaces)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.wanted(t.View).Kernel(), modules.User{Name: virtual.Keepalived().User, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	return r.service(t.View).Apply(ctx, t,
		modules.Directory{Path: "/etc/keepalived", Attributes: modules.Root(0o755)},
		program.Install(),
		modules.File{Path: virtual.Keepalived().Check, Content: virtual.CheckText(), Attributes: modules.Root(0o755)},
		modules.Template{
			Path: virtual.Keepalived().Config, Text: configText, Data: content, Attributes: modules.Root(0o644),
			// Before version 2.2.8 it ends itself when it looks at the scripts, unless no
			// parent is in sight.
			Validate: []string{"unshare", "--pid", "--fork", "/usr/sbin/keepalived", "--config-test", "--use-file", "{}"},
		},
		heard(t.View),
	)
}

func (r *Role) service(*runner.View) service.Service {
	return service.Service{
		Title: "keepalived", Packages: packages(),
		Unit:    modules.Service{Name: virtual.Keepalived().Unit, Reload: []string{virtual.Keepalived().Config}},
		DropIn:  dropInText,
		Shield:  shield,
		Restart: virtual.Restart,
		Facts:   virtual.Facts,
		Well:    well,
		Rank:    virtual.Rank,
		Outage:  time.Second, // clients connect again at once
	}
}

// Actions are those of every service, and the checks before and after all balancers have
// applied their part.
func (r *Role) Actions() []runner.Action {
	actions := append(service.Actions(r.service),
		runner.Action{Name: "check", Unanimous: true, Do: r.check},
		runner.Action{Name: "verify", Do: virtual.Verify},
	)
	for i := range actions {
		if actions[i].Name == "restart" {
			actions[i].Alike = holder
		}
	}
	return actions
}

// well passes while clients reach a balancer by the addresses.
func well(ctx context.Context, o *runner.Observer) error {
	told, _ := virtual.Of(o.Host)
	if silent := told.Silent(ctx, o); silent != "" {
		return errors.New(silent)
	}
	return nil
}

// Installation returns keepalived's package, unless somebody else's service is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return packages(), refuseForeign(ctx, o)
}

func packages() apt.Packages {
	return apt.Packages{Names: []string{"keepalived"}, Hold: true, Services: []string{"keepalived"}}
}

func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return service.RefuseForeign(ctx, o, "keepalived", virtual.Keepalived().Config, configText)
}

// configured returns the configuration that is there, "" for none.
func configured(ctx context.Context, r modules.Reader) (string, error) {
	text, err := r.ReadFile(ctx, virtual.Keepalived().Config, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}
