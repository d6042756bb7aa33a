package endpoints

import (
	"context"
	"slices"
	"time"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/published"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// An import has a timer and a table of its own, since its cluster may have a partner too.
const (
	importUnit = "pgrun-ports"
	// rulesUnit loads the rules at boot, before a service listens. Its stop removes them, also in destroy.yml.
	rulesUnit          = importUnit + "-rules.service"
	importSettingsPath = "/etc/" + importUnit + ".json"
	importPoolerPath   = "/etc/" + importUnit + "-pooler.json"
	importSavedPath    = "/var/lib/" + importUnit + ".json"
)

func rulesText(command string) string {
	return `# Written by pgrun.
[Unit]
Description=Ports for clients are closed during an import
After=nftables.service
Before=patroni.service pgbouncer.service haproxy.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-` + command + `
ExecStop=-nft delete table inet ` + hostcmd.ImportTable + `
TimeoutStartSec=1min
[Install]
WantedBy=multi-user.target
`
}

// ImportFootprint returns what ImportAction installs. It keeps running in a stopped cluster, which so starts closed.
func ImportFootprint() runner.Footprint {
	f := footprint.Timer(importUnit, unitDir+rulesUnit, importPoolerPath, importSavedPath, importSettingsPath)
	f.Proof, f.Stage, f.Units = importSettingsPath, runner.StageMachine, append([]string{rulesUnit}, f.Units...)
	return f
}

// ImportAction returns the action importing.Route for the role of a group. One role of each host acts for all its
// ports. Only the poolers' role has describe.
func ImportAction(group string, describe func(*runner.View) hostcmd.Pooler) runner.Action {
	isWanted := func(v *runner.View) bool {
		groups := []string{"poolers", "balancers", "postgres"}
		return slices.IndexFunc(groups, v.Host.In) == slices.Index(groups, group) && len(listImportPorts(v).Ports) > 0
	}
	return runner.Action{Name: importstate.Route, Wanted: isWanted, Do: func(ctx context.Context, t *runner.Target) error {
		return followImport(ctx, t, describe)
	}}
}

func followImport(ctx context.Context, t *runner.Target, describe func(*runner.View) hostcmd.Pooler) error {
	plan, err := importstate.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	return routeImport(ctx, t, plan, describe)
}

// KeepImport is ImportAction for site.yml, which must work without etcd. Roles call it before their services start.
func KeepImport(ctx context.Context, t *runner.Target, describe func(*runner.View) hostcmd.Pooler) error {
	if len(listImportPorts(t.View).Ports) == 0 {
		return removeImport(ctx, t)
	}
	plan, isKnown := importstate.TryRead(ctx, t.Observer)
	if !isKnown {
		return nil
	}
	if installed, _ := modules.Lookup(ctx, t, importSettingsPath); plan == nil && installed != nil {
		return followImport(ctx, t, describe) // only a quorum may open the ports
	}
	return routeImport(ctx, t, plan, describe)
}

// listImportPorts returns the ports by which clients enter on this host.
func listImportPorts(v *runner.View) (p hostcmd.ImportPorts) {
	if balancer, is := published.HAProxyOf(v.Host); is {
		p.Ports = balancer.Ports[:len(balancer.Ports)-1] // the last one has the statistics
	}
	for _, endpoint := range slices.Concat(v.Host.Doors(runner.DoorServer), v.Host.Doors(runner.DoorWrites)) {
		switch {
		case slices.Contains(p.Ports, endpoint.Port):
		case endpoint.Rank > 0: // a pooler
			p.Ports = append(p.Ports, endpoint.Port)
		case v.Size("balancers") == 0:
			p.Ports, p.ServerPort = append(p.Ports, endpoint.Port), endpoint.Port
		}
	}
	return p
}

// Bounded: see updateImportPorts.
func routeImport(
	ctx context.Context, t *runner.Target, plan *importstate.Plan, describe func(*runner.View) hostcmd.Pooler,
) error {
	if plan == nil {
		return removeImport(ctx, t)
	}
	p := listImportPorts(t.View)
	p.Members, p.CA = rest.SideURLs(t.Group("postgres")), pki.AuthorityPath
	p.Pooler, p.Saved = importPoolerPath, importSavedPath
	for _, peer := range append(t.Peers(), t.Partner().Hosts...) {
		p.Peers = append(p.Peers, peer.Address)
	}
	if p.ServerPort != 0 {
		p.Source = plan.Source.Hosts
	}
	steps := []modules.Module{tools.Nftables(), program.Install(), jsonFile(importSettingsPath, p)}
	if describe != nil {
		steps = append(steps, jsonFile(importPoolerPath, describe(t.View)))
	}
	command := program.Line(hostcmd.UpdateImportPorts(), importSettingsPath)
	steps = append(steps,
		modules.Always("client ports follow the import", modules.Change{Waits: true, Apply: updateImportPorts,
			Label: modules.VerbWait.Of("for the client ports to match the import's state")}),
		modules.File{Path: unitDir + rulesUnit, Content: rulesText(command), Attributes: modules.Root(0o644)},
		modules.Service{Name: rulesUnit})
	return t.Ensure(ctx, append(steps, timerSteps(importUnit, command)...)...)
}

// Bounded: one query of the members, and the poolers' consoles.
func updateImportPorts(ctx context.Context, h modules.Host) error {
	argv := program.Argv(hostcmd.UpdateImportPorts(), importSettingsPath)
	if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: 2 * time.Minute}); err != nil {
		return modules.Hint(err, "closing the ports during an import needs nftables; "+
			"a container also needs the capability NET_ADMIN")
	}
	return nil
}

func removeImport(ctx context.Context, t *runner.Target) error {
	installed, err := modules.Lookup(ctx, t, importSettingsPath)
	if installed == nil {
		return err
	}
	steps := append(stopSteps(importUnit, hostcmd.ImportTable, "no import needs them closed"),
		modules.Service{Name: rulesUnit, Stopped: true, Disabled: true})
	for _, path := range ImportFootprint().Files {
		steps = append(steps, modules.File{Path: path, Absent: true})
	}
	return t.Ensure(ctx, steps...)
}
