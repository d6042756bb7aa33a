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
	"github.com/pgrun/pgrun/command/internal/infra"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/cluster"
)

// inventoryBundle is an inventory packaged for instances.
type inventoryBundle struct {
	*archive.Archive
	single  []byte // the inventory's text, if it is a single file
	dynamic bool
	needs   *infra.Needs // nil unless it is dynamic
}

// bundleInventory returns the inventory with all its files. It fails if they contain a password, because every process
// on an instance can read the user data.
func (p *program) bundleInventory(c *cli.Context) (inventoryBundle, error) {
	paths, err := inventorySources(c)
	if err != nil {
		return inventoryBundle{}, err
	}
	problems := &config.Problems{}
	inv := inventory.LoadWith(c.Context, unlistedOptions(paths), problems)
	if err := p.refuseVault(inv); err != nil {
		return inventoryBundle{}, err
	}
	err = p.validateSite(c.Context, inv, problems, inv.Dynamic())
	printWarnings(p.stderr, problems)
	if err != nil {
		return inventoryBundle{}, err
	}
	if err := refuseSecrets(inv, problems); err != nil {
		return inventoryBundle{}, err
	}
	if err := refuseUnsafe(inv); err != nil {
		return inventoryBundle{}, err
	}
	if inv.Dynamic() {
		p.warnInvalidValues(c.Context, inv)
	}
	return p.collectFiles(c.Context, inv, c.IsSet("updates"))
}

func (p *program) collectFiles(ctx context.Context, inv *inventory.Inventory, updated bool) (inventoryBundle, error) {
	read := inv.Files.Opened()
	certificates, needed := inv.Files.Included()
	all, err := archive.Collect(inv.Paths, slices.Concat(read, certificates), ".")
	if err != nil {
		return inventoryBundle{}, err
	}
	result := inventoryBundle{Archive: all, dynamic: inv.Dynamic()}
	if result.dynamic {
		result.needs = infra.Derive(ctx, inv, unlistedOptions(inv.Paths), p.registry)
	}
	if !result.dynamic && !updated && len(read) == 1 && slices.Equal(read, inv.Paths) {
		needed = inv.Files.Named("!file")
		if result.single, err = os.ReadFile(filepath.Clean(read[0])); err != nil {
			return inventoryBundle{}, err
		}
	}
	if len(needed) > 0 {
		fmt.Fprintf(p.stderr, "note: the instances need these files, in /etc/pgrun unless the path is absolute: %s\n",
			strings.Join(needed, ", "))
	}
	return result, nil
}

func refuseSecrets(inv *inventory.Inventory, problems *config.Problems) error {
	const refusal = "every process of an instance can read its user data, so no secret may be in it: see %s. Use !ssm " +
		"NAME, !secretsmanager NAME or !command [...], so that instances fetch the secret themselves"
	for _, path := range inv.Files.Opened() {
		text, err := os.ReadFile(filepath.Clean(path))
		if err != nil {
			return err
		}
		if line := redact.Revealing(inputfile.Decode(text)); line > 0 {
			return usagef(refusal, fmt.Sprintf("%s:%d", path, line))
		}
	}
	if slices.ContainsFunc(problems.Warnings(), config.Problem.IsPlainSecret) {
		return usagef(refusal, "the warnings")
	}
	if names := inv.Files.Named("!env"); len(names) > 0 {
		return usagef("a booting instance has no environment variable %s: use !ssm, !command or !file in place of !env",
			strings.Join(names, ", "))
	}
	return nil
}

// refuseVault returns an error if an EC2 instance would need a vault password to use the inventory. Instances have no
// such password.
func (p *program) refuseVault(inv *inventory.Inventory) error {
	const refusal = "%s is encrypted by ansible-vault, but an instance has no vault password: " +
		"replace the secrets with !ssm NAME, !secretsmanager NAME or !command [...], so that instances fetch them"
	for _, path := range inv.Files.Opened() {
		if text, _ := vault.ReadFile(path, inputfile.MaxSize); vault.IsEncrypted(text) { // loading reported any error
			return usagef(refusal, path)
		}
	}
	for _, n := range allVars(inv) {
		for _, role := range p.registry.Names() {
			if _, section := yamlnode.Get(n, role); section != nil && firstVault(section) != nil {
				return usagef(refusal, "the value at "+inv.Files.Pos(firstVault(section)).String())
			}
		}
	}
	// !vault values outside the settings of pgrun's roles are allowed, and stay encrypted.
	if len(inv.Files.Named("!vault")) > 0 {
		fmt.Fprintln(p.stderr, "note: the !vault values stay encrypted, and instances cannot use them: instances have no "+
			"vault password")
	}
	return nil
}

func firstVault(n *yaml.Node) *yaml.Node {
	if yamlnode.IsVault(n) {
		return n
	}
	for _, child := range n.Content {
		if found := firstVault(child); found != nil {
			return found
		}
	}
	return nil
}

// refuseUnsafe rejects settings that would make instances fail at boot, and settings that would expose their secrets.
func refuseUnsafe(inv *inventory.Inventory) error {
	if profile := inv.Login().Profile; profile != "" {
		return usagef("an instance uses its IAM role and has no profile %s: "+
			"remove the \"profile\" option from the aws_ec2 file, and set AWS_PROFILE for your own commands", profile)
	}
	if inv.Dynamic() && !isSetAnywhere(inv, "cluster", "expected") {
		return usagef("EC2 may list only some of the instances at first, and those would bootstrap a cluster of their own: " +
			"set the number of instances in each group, such as cluster: {expected: {etcd: 3, postgres: 3, balancers: 2}}")
	}
	if len(inv.Files.Named("!ssm"))+len(inv.Files.Named("!secretsmanager")) > 0 &&
		!isSetAnywhere(inv, "imds", "root_only") {
		return usagef("every user of an instance can use the instance's IAM role, so a superuser of the database could " +
			"read all secrets: set imds: {root_only: true}, " +
			"or set root_only to false to accept the risk (see `pgrun role imds`)")
	}
	return nil
}

// isSetAnywhere reports whether any host or group sets a key.
func isSetAnywhere(inv *inventory.Inventory, role, key string) bool {
	return slices.ContainsFunc(allVars(inv), func(n *yaml.Node) bool { return yamlnode.Has(n, role+"."+key) })
}

// allVars returns the variables of all hosts, and of the groups that have no hosts.
func allVars(inv *inventory.Inventory) []*yaml.Node {
	vars := inv.Unused()
	for _, host := range inv.Hosts {
		vars = append(vars, host.Vars)
	}
	return vars
}

// placeholderSource is an inventory source with as many fake hosts as cluster.expected specifies, spread over the
// regions.
type placeholderSource struct {
	counts  cluster.Counts
	regions []string
}

func (s placeholderSource) Read(_ context.Context, _ inventory.Listing, f *config.Files,
	p *config.Problems) inventory.Yield {
	const limit = 20 // per group
	y, text := inventory.Yield{Machines: map[string]inventory.Machine{}}, strings.Builder{}
	for at, group := range slices.Sorted(maps.Keys(s.counts)) {
		fmt.Fprintf(&text, "%q:\n  hosts:\n", group)
		for n := range min(s.counts[group], limit) {
			name := fmt.Sprintf("%s-%d", group, n+1)
			fmt.Fprintf(&text, "    %q: {address: 198.18.%d.%d}\n", name, at, n+1)
			y.Machines[name] = inventory.Machine{Instance: inventory.Instance{ID: name, Region: s.regions[n%len(s.regions)]}}
		}
	}
	y.Groups = f.Parse("cluster.expected", []byte(text.String()), p)
	return y
}

// warnInvalidValues validates the roles' values against placeholder hosts, before any instance exists. Failures are
// only warnings, because the real hosts may have other names, groups and regions.
func (p *program) warnInvalidValues(ctx context.Context, inv *inventory.Inventory) {
	var section cluster.Role
	for _, vars := range inv.Unused() {
		if yamlnode.Has(vars, "cluster.expected") {
			_, written := yamlnode.Get(vars, cluster.Name)
			config.Decode(inv.Files, written, &section, cluster.Name, &config.Problems{}) // already validated
		}
	}
	if len(section.Expected) == 0 || len(inv.Regions()) == 0 {
		return
	}
	o, problems := unlistedOptions(inv.Paths), &config.Problems{}
	o.Sources = []inventory.Source{placeholderSource{section.Expected, inv.Regions()}}
	err := p.validateSite(ctx, inventory.LoadWith(ctx, o, problems), problems, false)
	if found, ok := errors.AsType[*config.Error](err); ok {
		fmt.Fprintf(p.stderr, "warning: this inventory is invalid for placeholder hosts, which were generated from "+
			"cluster.expected. Once the instances run, "+
			"`pgrun site.yml --syntax-check` checks it against the real hosts from EC2:\n%v\n", found)
	}
}
