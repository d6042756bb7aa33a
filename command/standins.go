package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner/control"
)

// standIns is a source of as many hosts as cluster.expected counts, spread over the regions.
type standIns struct {
	counts  cluster.Counts
	regions []string
}

func (s standIns) Read(_ context.Context, _ inventory.Listing, f *config.Files, p *config.Problems) inventory.Yield {
	const most = 20 // of a group
	y, text := inventory.Yield{Machines: map[string]inventory.Machine{}}, strings.Builder{}
	for at, group := range slices.Sorted(maps.Keys(s.counts)) {
		fmt.Fprintf(&text, "%q:\n  hosts:\n", group)
		for n := range min(s.counts[group], most) {
			name := fmt.Sprintf("%s-%d", group, n+1)
			fmt.Fprintf(&text, "    %q: {address: 198.18.%d.%d}\n", name, at, n+1)
			y.Machines[name] = inventory.Machine{Instance: inventory.Instance{ID: name, Region: s.regions[n%len(s.regions)]}}
		}
	}
	y.Groups = f.Parse("cluster.expected", []byte(text.String()), p)
	return y
}

// warnOfValues has the roles judge their values before there are instances. These are warnings, since the real
// hosts may have other names, groups and regions.
func (p *program) warnOfValues(ctx context.Context, inv *inventory.Inventory) {
	var section cluster.Role
	for _, vars := range inv.Unused() {
		if config.Has(vars, "cluster.expected") {
			_, written := config.Get(vars, cluster.Name)
			config.Decode(inv.Files, written, &section, cluster.Name, &config.Problems{}) // it was checked before
		}
	}
	if len(section.Expected) == 0 || len(inv.Regions()) == 0 {
		return
	}
	o, problems := unlisted(inv.Paths), &config.Problems{}
	o.Sources = []inventory.Source{standIns{section.Expected, inv.Regions()}}
	_, err := control.Prepare(ctx, control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inventory.LoadWith(ctx, o, problems),
		Playbook: playbooks.Load(siteBook, &config.Files{}, problems), ListOnly: true,
	})
	if found, ok := errors.AsType[*config.Error](err); ok {
		fmt.Fprintf(p.stderr, "warning: instances as cluster.expected counts them would refuse this inventory; "+
			"once they run, `pgrun site.yml --syntax-check` asks EC2 for the real ones:\n%v\n", found)
	}
}
