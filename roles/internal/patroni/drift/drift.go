// Package drift compares a member's running configuration with the inventory and corrects it: settings that bypass
// Patroni, an edited pg_hba.conf, and changes that Patroni missed.
package drift

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Asked is the desired configuration of this member.
type Asked struct {
	Server    postgres.Server
	Rules     []string // of pg_hba.conf
	Tags      map[string]any
	Unmanaged string   // patroni.unmanaged
	Before    []string // lower-case names of the member's local settings at the start of the run
	// Wake, if set, returns a wait that makes Patroni run its HA loop early. Without it, a wait takes up to loop_wait.
	Wake func(modules.Until) modules.Module
}

func (a Asked) hasten(wait modules.Until) modules.Module {
	if a.Wake == nil {
		return wait
	}
	return a.Wake(wait)
}

// Converge makes the running configuration match the inventory. It reverts ALTER SYSTEM settings and manual edits to
// pg_hba.conf or postgresql.conf, and makes Patroni load any missed changes.
func (a Asked) Converge(ctx context.Context, t *runner.Target, loads func() bool, again bool) error {
	var x memberState
	known, err := t.Known(ctx, "running configuration", func(ctx context.Context) (err error) {
		x, err = a.observeAfterRestart(ctx, t)
		return err
	})
	if err != nil {
		return err
	}
	if !known {
		return nil
	}
	// On a repeated call, the warnings have already been printed.
	if !again {
		a.warnOfUnmanaged(t, x.findUnmanaged())
	}
	if err := a.revertUnmanaged(ctx, t, x); err != nil {
		return err
	}
	// The loads callback reports whether Patroni would have a new configuration to load.
	if t.Check && loads() {
		if err := t.Ensure(ctx, editedRules(x)); err != nil {
			return err
		}
		t.Skip(ctx, Step, "Patroni would load its configuration first")
		return nil
	}
	if x, err = a.observeAfterLoop(ctx, t, x); err != nil {
		return err
	}
	changed := false
	if err := t.Ensure(ctx, reloadStep(x, &changed)); err != nil {
		return err
	}
	if !changed {
		return nil
	}
	return t.Ensure(ctx, a.hasten(a.awaitNoDrift(t, x.reloadTimeout())))
}

// connectionLost is psql's exit code when the connection to the server fails or is closed.
const connectionLost = 2

// observeAfterRestart reads the member's state, and waits for the server if it does not respond. Patroni may restart a
// replica at any time to copy a logical slot.
//
// Gauge: the server's shutdown and recovery.
func (a Asked) observeAfterRestart(ctx context.Context, t *runner.Target) (x memberState, err error) {
	err = rest.Insist(func() (err error) {
		x, err = a.observeMember(ctx, t, t.Observer)
		return err
	})
	exit, exited := errors.AsType[*modules.ExitError](err)
	if t.Check || !exited || exit.Code != connectionLost {
		return x, err
	}
	if refusal := memberlogin.RefuseLockout(ctx, t.Observer, err); refusal != nil { // waiting would not help
		return x, refusal
	}
	server := pggauge.NewServer(a.Server.Bin, a.Server.Data)
	answers := func(ctx context.Context, r modules.Reader) (_ string, err error) {
		server.Report(ctx, r)
		x, err = a.observeMember(ctx, r, t.Observer)
		return "", err
	}
	err = t.Ensure(ctx, modules.Until{Name: "PostgreSQL accepts connections", Met: answers})
	return x, err
}

// Bounded: a reload takes one HA loop.
func (a Asked) awaitNoDrift(t *runner.Target, within time.Duration) modules.Until {
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		now, err := a.observeMember(ctx, reader, t.Observer)
		if err != nil {
			return "", err
		}
		list := now.listDifferences()
		if len(list) == 0 {
			return "", nil
		}
		return strings.Join(append(list, now.settingErrors(ctx, reader)...), "; "), nil
	}
	return modules.Until{Name: Step, For: "the running configuration to match the inventory", Deadline: within, Met: met}
}

func (a Asked) revertUnmanaged(ctx context.Context, t *runner.Target, x memberState) error {
	if err := t.Ensure(ctx, a.revertStep(x)); err != nil {
		return err
	}
	list := a.settingsToRevert(x.findUnmanaged())
	if len(list) == 0 {
		return nil
	}
	return t.Ensure(ctx, a.awaitReverted(x, list))
}

// Step is the name of the step that reports the differences.
const Step = "running configuration matches the inventory"

// observeAfterLoop returns the running configuration after one HA loop, in which Patroni may correct the differences
// itself.
//
// Bounded: by one HA loop.
func (a Asked) observeAfterLoop(ctx context.Context, t *runner.Target, x memberState) (memberState, error) {
	if t.Check || len(x.listDifferences()) == 0 {
		return x, nil
	}
	loop := rest.LoopWait(x.shared) + 3*time.Second
	end := time.Now().Add(loop)
	wait := modules.Until{Name: "Patroni has run one HA loop", Deadline: loop + time.Minute,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			now, err := a.observeMember(ctx, reader, t.Observer)
			if err == nil { // on error, PostgreSQL or Patroni may be reloading
				x = now
			}
			if list := x.listDifferences(); len(list) > 0 && time.Now().Before(end) {
				return strings.Join(list, "; "), nil
			}
			return "", nil
		}}
	err := t.Ensure(ctx, a.hasten(wait))
	return x, err
}

// reloadStep makes Patroni reload its own and PostgreSQL's configuration if either differs from the inventory.
func reloadStep(x memberState, changed *bool) modules.Module {
	return modules.Func{Name: Step, Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		list := x.listDifferences()
		if len(list) == 0 {
			return nil, nil
		}
		return &modules.Change{
			Label:   modules.VerbReload.Of("Patroni's configuration").Because(strings.Join(list, "; ")),
			Summary: strings.Join(list, "; "), Before: []byte(x.rulesText(x.hba)), After: []byte(x.rulesText(x.Rules)),
			Apply: func(ctx context.Context, h modules.Host) error {
				*changed = true
				if !x.sameRules() {
					if err := x.writeRules(ctx, h); err != nil {
						return err
					}
				}
				return h.Job(ctx, conf.Unit, "reload")
			},
		}, nil
	}}
}

// editedRules reports a hand-edited pg_hba.conf in check mode. It compares the file with the rules in Patroni's current
// configuration rather than with the inventory's, because this run may be about to change the rules.
func editedRules(x memberState) modules.Module {
	return modules.Func{Name: "pg_hba.conf", Find: func(
		ctx context.Context, reader modules.Reader,
	) (*modules.Change, error) {
		now, _ := checkmode.Now(reader)
		has, err := conf.Read(ctx, now)
		if errors.Is(err, fs.ErrNotExist) { // another step has reported this
			return nil, nil
		}
		if err != nil || slices.Equal(x.hba, parseRules(strings.Join(has.PostgreSQL.HBA, "\n"))) {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.VerbUpdate.Of("pg_hba.conf").Because("it was edited outside Patroni"),
			Summary: "is not what Patroni wrote", Before: []byte(x.rulesText(x.hba)), After: []byte(x.rulesText(x.Rules)),
		}, nil
	}}
}

// rulesText formats pg_hba.conf lines for the diff, if the live rules differ from the wanted ones.
func (x memberState) rulesText(lines []string) string {
	if x.sameRules() {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

// writeRules writes pg_hba.conf the way Patroni does. Patroni 3 rewrites the file only when its own configuration
// changes.
func (x memberState) writeRules(ctx context.Context, h modules.Host) error {
	return h.WriteFile(ctx, modules.Content{
		Path:       x.hbaPath(),
		Data:       []byte(patroniHeader + strings.Join(x.Rules, "\n") + "\n"),
		Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600},
	})
}

// patroniHeader is the header of the files that Patroni writes.
const patroniHeader = "# Do not edit this file manually!\n# It will be overwritten by Patroni!\n"

// Settings returns the settings that the server should run with, by lower-case name: the cluster-wide ones from etcd,
// overridden by this member's local ones.
func Settings(
	ctx context.Context, r modules.Reader, o *runner.Observer,
) (shared map[string]any, wanted map[string]string, err error) {
	if shared, err = rest.Of(o.Host).Config(ctx, r); err != nil {
		return nil, nil, err
	}
	own, err := conf.Read(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	wanted = map[string]string{"cluster_name": o.Cluster}
	for name, value := range rest.Parameters(shared) {
		if value != nil && name != dcsvalue.StandbySlots { // it changes with the synchronous replicas
			wanted[strings.ToLower(name)] = formatValue(value)
		}
	}
	for name, value := range own.PostgreSQL.Parameters {
		wanted[strings.ToLower(name)] = value
	}
	if addresses, port, hasPort := strings.CutLast(own.PostgreSQL.Listen, ":"); hasPort {
		// Patroni strips the brackets from IPv6 addresses.
		wanted["listen_addresses"] = strings.NewReplacer("[", "", "]", "").Replace(addresses)
		wanted["port"] = port
	}
	return shared, wanted, nil
}

// formatValue formats a JSON value as Patroni writes it to postgresql.conf.
func formatValue(value any) string {
	switch v := value.(type) {
	case bool:
		if v {
			return "on"
		}
		return "off"
	case json.Number:
		return v.String()
	}
	return fmt.Sprint(value)
}

// settingFailure matches the lines in Patroni's log that may explain why a setting was skipped.
var settingFailure = regexp.MustCompile(
	`Removing|failed validation|invalid value|is too (low|big)|Exception|ERROR:|FATAL:`)

// settingErrors returns the errors for settings that did not take effect, because PostgreSQL rejected the value or
// Patroni skipped the setting.
func (x memberState) settingErrors(ctx context.Context, reader modules.Reader) []string {
	var list []string
	for _, e := range x.Entries {
		if e.Error != "" && e.Error != "setting could not be applied" {
			list = append(list, "PostgreSQL reports for "+e.Name+": "+e.Error)
		}
	}
	for _, line := range journald.Matching(journald.Read(ctx, reader, conf.Unit, platform.Began(ctx)), settingFailure, 3) {
		list = append(list, "Patroni logged: "+line)
	}
	return list
}
