package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/cluster"
)

// portable is an inventory as instances get it.
type portable struct {
	*archive.Archive
	single  []byte // its text, if it is one file
	dynamic bool
}

// portable returns the inventory with all its files, if it has no password in it: every process of an
// instance can read its user data.
func (p *program) portable(c *cli.Context) (portable, error) {
	paths, err := sources(c)
	if err != nil {
		return portable{}, err
	}
	problems := &config.Problems{}
	inv := inventory.LoadWith(c.Context, unlisted(paths), problems)
	if err := p.refuseVault(inv); err != nil {
		return portable{}, err
	}
	err = p.trySite(c.Context, inv, problems, inv.Dynamic())
	p.warn(problems)
	if err != nil {
		return portable{}, err
	}
	if err := refuseSecrets(inv, problems); err != nil {
		return portable{}, err
	}
	if err := refuseUnguarded(inv); err != nil {
		return portable{}, err
	}
	if inv.Dynamic() {
		p.warnOfValues(c.Context, inv)
	}
	return p.collect(inv, c.IsSet("updates"))
}

func (p *program) collect(inv *inventory.Inventory, updated bool) (portable, error) {
	read := inv.Files.Opened()
	certificates, needed := inv.Files.Included()
	all, err := archive.Collect(inv.Paths, slices.Concat(read, certificates), ".")
	if err != nil {
		return portable{}, err
	}
	result := portable{Archive: all, dynamic: inv.Dynamic()}
	if !result.dynamic && !updated && len(read) == 1 && slices.Equal(read, inv.Paths) {
		needed = inv.Files.Named("!file")
		if result.single, err = os.ReadFile(filepath.Clean(read[0])); err != nil {
			return portable{}, err
		}
	}
	if len(needed) > 0 {
		fmt.Fprintf(p.stderr, "note: the instances need these files, in /etc/pgrun if they have no whole path: %s\n",
			strings.Join(needed, ", "))
	}
	return result, nil
}

func refuseSecrets(inv *inventory.Inventory, problems *config.Problems) error {
	const refusal = "every process of an instance can read its user data, so no secret may be in it: see %s; " +
		"!ssm NAME, !secretsmanager NAME or !command [...] has instances fetch one"
	for _, path := range inv.Files.Opened() {
		text, err := os.ReadFile(filepath.Clean(path))
		if err != nil {
			return err
		}
		if line := config.Revealing(text); line > 0 {
			return usagef(refusal, fmt.Sprintf("%s:%d", path, line))
		}
	}
	if slices.ContainsFunc(problems.Warnings(), func(w config.Problem) bool { return w.Message == config.PlainSecret }) {
		return usagef(refusal, "the warnings")
	}
	if names := inv.Files.Named("!env"); len(names) > 0 {
		return usagef("an instance that boots has no variable %s: write !ssm, !command or !file in place of !env",
			strings.Join(names, ", "))
	}
	return nil
}

// refuseVault refuses what an instance would have to decrypt. Other !vault values travel as they are.
func (p *program) refuseVault(inv *inventory.Inventory) error {
	const refusal = "%s is encrypted by ansible-vault, and an instance has no vault password: " +
		"write its secrets as !ssm NAME, !secretsmanager NAME or !command [...], which instances fetch"
	for _, path := range inv.Files.Opened() {
		if text, _ := config.ReadFile(path); vault.IsEncrypted(text) { // loading has reported any error
			return usagef(refusal, path)
		}
	}
	for _, n := range allVars(inv) {
		for _, role := range p.registry.Names() {
			if _, section := config.Get(n, role); section != nil && firstVault(section) != nil {
				return usagef(refusal, "the value at "+inv.Files.Pos(firstVault(section)).String())
			}
		}
	}
	if len(inv.Files.Named("!vault")) > 0 {
		fmt.Fprintln(p.stderr, "note: the !vault values stay encrypted, and instances cannot use them: they have no password")
	}
	return nil
}

func firstVault(n *yaml.Node) *yaml.Node {
	if config.IsVault(n) {
		return n
	}
	for _, child := range n.Content {
		if found := firstVault(child); found != nil {
			return found
		}
	}
	return nil
}

// refuseUnguarded refuses now what every instance would refuse at its boot, or would lay open.
func refuseUnguarded(inv *inventory.Inventory) error {
	if profile := inv.Login().Profile; profile != "" {
		return usagef("an instance has no profile %s, but its role: take profile out of the aws_ec2 file, "+
			"and set AWS_PROFILE for your own commands", profile)
	}
	if inv.Dynamic() && !anywhere(inv, "cluster", "expected") {
		return usagef("EC2 may list only some instances, which would bootstrap a cluster of their own: " +
			"write how many each group has, such as cluster: {expected: {etcd: 3, postgres: 3, balancers: 2}}")
	}
	if len(inv.Files.Named("!ssm"))+len(inv.Files.Named("!secretsmanager")) > 0 && !anywhere(inv, "imds", "root_only") {
		return usagef("every user of an instance can use its role, so a superuser of the database could read all secrets: " +
			"write imds: {root_only: true}, or false if you accept that (pgrun role imds)")
	}
	return nil
}

// anywhere reports whether a host or group sets a key.
func anywhere(inv *inventory.Inventory, role, key string) bool {
	return slices.ContainsFunc(allVars(inv), func(n *yaml.Node) bool { return config.Has(n, role+"."+key) })
}

// allVars returns the variables of all hosts, and of the groups without any.
func allVars(inv *inventory.Inventory) []*yaml.Node {
	vars := inv.Unused()
	for _, host := range inv.Hosts {
		vars = append(vars, host.Vars)
	}
	return vars
}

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
	err := p.trySite(ctx, inventory.LoadWith(ctx, o, problems), problems, false)
	if found, ok := errors.AsType[*config.Error](err); ok {
		fmt.Fprintf(p.stderr, "warning: instances as cluster.expected counts them would refuse this inventory; "+
			"once they run, `pgrun site.yml --syntax-check` asks EC2 for the real ones:\n%v\n", found)
	}
}
