package control

import (
	"context"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	bundlestore "github.com/pgrun/pgrun/internal/packages/bundle/store"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// bundleUser is the role that decides where a host's packages come from.
type bundleUser interface{ BundleSettings() modules.PackageSource }

// bundleNeeder is a role that installs packages which it does not claim, or that can do without one which it claims.
type bundleNeeder interface {
	BundleNeeds(v *runner.View) modules.PackageNeeds
}

// bundles are the directories of packages that a run reads or writes.
type bundles struct {
	byDir  map[string]*bundlestore.Bundle
	writer *bundlestore.Writer // set if the run makes a bundle, and does nothing else
}

// bundleSettings returns a host's settings with an absolute path, and the name of the role that has them.
func (f *fleet) bundleSettings(m *member) (settings modules.PackageSource, role string) {
	for name, section := range m.roles {
		if user, is := section.(bundleUser); is {
			settings, role = user.BundleSettings(), name
		}
	}
	if settings.Path != "" { // relative to the file that sets it, like !file
		file := f.inventory.Files.Pos(yamlnode.Find(m.host.Section(role), "path")).File
		settings.Path = absoluteDir(filepath.Dir(file), settings.Path)
	}
	return settings, role
}

func absoluteDir(base, dir string) string {
	dir = inputfile.Absolute(base, dir)
	if absolute, err := filepath.Abs(dir); err == nil {
		return absolute
	}
	return dir
}

// listNeeds returns the packages that a host's roles may install.
func (f *fleet) listNeeds(m *member) (needs modules.PackageNeeds) {
	for _, entry := range f.registry {
		v := f.roleView(m, entry.Name)
		if !entry.On(m.peer) || !runner.Wants(m.roles[entry.Name], v) {
			continue
		}
		var own modules.PackageNeeds
		if needer, is := m.roles[entry.Name].(bundleNeeder); is {
			own = needer.BundleNeeds(v)
		}
		for _, claims := range m.peer.Claims {
			if claims.Role == entry.Name {
				own = own.Add(modules.PackageNeeds{Required: slices.DeleteFunc(slices.Clone(claims.Packages), own.Has)})
			}
		}
		needs = needs.Add(own)
	}
	return needs
}

// attachBundles tells each host of its bundle. A run that sets up the packages' source checks the bundle now. Any other
// must work without it, unless it has to install something.
func (p *Plan) attachBundles() {
	p.bundles.byDir = map[string]*bundlestore.Bundle{}
	for _, host := range p.Hosts {
		m := p.fleet.byName[host]
		settings, role := p.fleet.bundleSettings(m)
		if settings.Path == "" || m.peer.Guest() {
			continue
		}
		if p.bundles.byDir[settings.Path] == nil {
			p.bundles.byDir[settings.Path] = bundlestore.New(settings.Path)
		}
		setup := p.setups[host]
		setup.Bundle = &bundle.Setup{Path: settings.Path}
		if !p.options.Shows && slices.Contains(p.rolesOf[host], role) {
			p.checkBundle(m, role, setup.Bundle)
		}
		p.setups[host] = setup
	}
}

func (p *Plan) checkBundle(m *member, role string, setup *bundle.Setup) {
	v, b := p.fleet.roleView(m, role), p.bundles.byDir[setup.Path]
	digest, err := b.Check()
	if err != nil {
		v.Problem("path", "%v", err)
		return
	}
	needs := p.fleet.listNeeds(m)
	if missing := b.ListMissing(needs); len(missing) > 0 {
		v.Problem("path", "the bundle %s lacks %s, which the inventory needs: add that with %s, or make a new bundle",
			setup.Path, strings.Join(missing, ", "), bundle.FormatCommand(setup.Path))
	}
	setup.Digest, setup.Needs = digest, []modules.PackageNeeds{needs}
}

// addBundleResponders lets a host read its own bundle, or write the one that the run makes.
func (r *run) addBundleResponders(host string, may responders) {
	answer := func(serve func(body []byte) ([]byte, error)) responder {
		return func(body []byte) (response, error) { return func() ([]byte, error) { return serve(body) }, nil }
	}
	switch writer, setup := r.plan.bundles.writer, r.plan.setups[host].Bundle; {
	case writer != nil && !r.options.Check:
		may[bundle.AskOffer] = answer(writer.ReceiveOffer)
		may[bundle.AskWrite] = answer(func(data []byte) ([]byte, error) {
			next, err := writer.ReceiveData(data)
			if links := r.activeLinks([]string{host}); err == nil && len(links) > 0 {
				links[0].uploaded.Add(int64(len(data)))
			}
			return next, err
		})
	case writer == nil && setup != nil:
		b := r.plan.bundles.byDir[setup.Path]
		may[bundle.AskIndex], may[bundle.AskRead] = answer(b.ServeIndex), answer(b.ServeRanges)
	}
}

// findBundlePlay returns the play that makes a bundle, if the playbook has one.
func findBundlePlay(book *playbooks.Playbook) (playbooks.Play, bool) {
	return lists.Find(book.Plays, func(play playbooks.Play) bool {
		return slices.ContainsFunc(play.Roles, func(e playbooks.RoleEntry) bool { return e.Action == bundle.DownloadAction })
	})
}

// prepareBundle plans a run that makes a bundle. Its only host may be a stranger to the cluster, and the cluster may
// not exist yet. So that host gets one section, and neither peers nor the cluster's secrets.
func (p *Plan) prepareBundle(ctx context.Context, play playbooks.Play) error {
	o := p.options
	if len(o.Playbook.Plays) > 1 || len(play.Roles) > 1 || play.Tasks != nil {
		o.Problems.Add(play.Pos, "", "a run that makes a bundle does nothing else: run bundle.yml by itself")
	}
	downloader, users := p.selectBundleHosts()
	if downloader == nil {
		return o.Problems.Err()
	}
	if p.fleet = resolveFleet(o.Inventory, o.Registry, p.involvedHosts([]PlannedPlay{{Hosts: users}}),
		o.Problems); p.fleet == nil || o.Problems.Err() != nil {
		return o.Problems.Err()
	}
	first := p.fleet.byName[users[0]]
	_, role := p.fleet.bundleSettings(first)
	first.roles[role].Validate(p.fleet.roleView(first, role))
	setup := &bundle.Setup{Path: absoluteDir(".", p.given[bundle.ToVariable]), Needs: p.collectNeeds(users)}
	p.checkOrigin(first, setup.Path)
	p.fleet.byName[downloader.Name] = &member{host: downloader, problems: o.Problems, isolated: true}
	p.Hosts, p.Plays = []string{downloader.Name}, []PlannedPlay{{Play: play, Hosts: []string{downloader.Name}}}
	p.checkConnections()
	if err := o.Problems.Err(); err != nil || o.ListOnly {
		return err
	}
	var err error
	if p.bundles.writer, err = bundlestore.NewWriter(setup.Path); err != nil {
		o.Problems.Add(config.Pos{File: "-e"}, bundle.ToVariable, "%v", err)
	}
	p.setups[downloader.Name] = wire.Setup{
		Host: downloader.Name, Sections: map[string]string{role: p.encodeSection(ctx, first, role)}, Check: o.Check,
		Patience: o.Patience, Given: p.given, TasksOnly: true, Unlocked: true, Bundle: setup,
	}
	p.connections[downloader.Name], err = o.Inventory.ResolveConnection(ctx, downloader)
	o.Problems.Absorb(err)
	return o.Problems.Err()
}

func (p *Plan) encodeSection(ctx context.Context, m *member, role string) string {
	if m.host.Section(role) == nil {
		return ""
	}
	text := ""
	clear, err := p.options.Inventory.Files.Resolve(ctx, m.host.Section(role), role)
	if err == nil {
		text, err = config.Encode(clear)
	}
	p.options.Problems.Absorb(err)
	return text
}

// selectBundleHosts returns the host that downloads, and the hosts that the bundle is for: those of the clusters that
// --limit touches, or all. If --limit names a host outside the clusters, that one downloads.
func (p *Plan) selectBundleHosts() (downloader *inventory.Host, users []string) {
	o := p.options
	all := slices.DeleteFunc(slices.Clone(o.Inventory.Hosts), func(h *inventory.Host) bool {
		return !o.Inventory.InKnownGroup(h)
	})
	if len(all) == 0 {
		o.Problems.Add(config.Pos{}, "", "no host of the inventory is in one of pgrun's groups (%s), so none needs a "+
			"package", strings.Join(o.Inventory.KnownGroups(), ", "))
		return nil, nil
	}
	chosen := all
	if o.Limit != "" {
		var err error
		if chosen, err = o.Inventory.Limit(o.Limit); err != nil {
			o.Problems.Add(config.Pos{}, "--limit", "%v", err)
			return nil, nil
		}
	}
	if len(chosen) == 0 {
		p.reportNoHosts(nil)
		return nil, nil
	}
	downloader = chosen[0]
	var clusters []string
	for _, host := range chosen {
		if o.Inventory.InKnownGroup(host) {
			clusters = append(clusters, p.keys.ClusterName(host))
		} else if o.Inventory.InKnownGroup(downloader) {
			downloader = host
		}
	}
	if o.Local {
		downloader = o.Inventory.Host("localhost")
	}
	return downloader, hostNames(slices.DeleteFunc(slices.Clone(all), func(h *inventory.Host) bool {
		return len(clusters) > 0 && !slices.Contains(clusters, p.keys.ClusterName(h))
	}))
}

// collectNeeds returns the needs of each kind of host. apt resolves each by itself, since the packages of different
// hosts may conflict.
func (p *Plan) collectNeeds(hosts []string) (sets []modules.PackageNeeds) {
	first, _ := p.fleet.bundleSettings(p.fleet.byName[hosts[0]])
	for _, host := range hosts {
		m := p.fleet.byName[host]
		if own, role := p.fleet.bundleSettings(m); own.From != first.From || !slices.Equal(own.URIs, first.URIs) {
			p.fleet.roleView(m, role).Problem("", "%s and %s get their packages from different sources, but a bundle has "+
				"one: choose a cluster with -l", hosts[0], host)
			return nil
		}
		needs := p.fleet.listNeeds(m)
		if !slices.ContainsFunc(sets, func(known modules.PackageNeeds) bool { return reflect.DeepEqual(known, needs) }) {
			sets = append(sets, needs)
		}
	}
	return sets
}

// checkOrigin refuses a source that cannot be bundled, and a default that would silently change the source.
func (p *Plan) checkOrigin(m *member, to string) {
	settings, role := p.fleet.bundleSettings(m)
	if settings.From == "" {
		p.fleet.roleView(m, role).Problem("source", "a bundle is made from a repository, but this is a directory on the "+
			"hosts: choose \"pgdg\", \"distribution\" or \"mirror\"")
	}
	for _, dir := range []string{settings.Path, to} {
		info, _ := bundlestore.ReadInfo(dir) // without a bundle there is no source to keep
		if !settings.IsFromSet && info.Source != "" && info.Source != settings.From {
			p.fleet.roleView(m, role).Problem("from", "is missing, and its default is %s, but the bundle %s came from the "+
				"source %s: set it to the one that you want", settings.From, dir, info.Source)
			return
		}
	}
}
