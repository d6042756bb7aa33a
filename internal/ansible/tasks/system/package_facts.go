package system

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

type packageFacts struct {
	Managers []string `param:"manager"`
	Strategy string   `param:"strategy" choices:"first,all"` // the same with one manager
}

type packageFact struct {
	Name     string `json:"name"`
	Version  string `json:"version"`
	Arch     string `json:"arch"`
	Category string `json:"category"`
	Origin   string `json:"origin"`
	Source   string `json:"source"`
}

// packagesByName has one version for each name, in a list as in Ansible.
type packagesByName map[string][]packageFact

type packageFactsResult struct {
	module.Result
	Facts struct {
		Packages packagesByName `json:"packages"`
	} `json:"ansible_facts"`
}

// These patterns match the output of apt-cache policy, without and with package names.
var (
	indexOrigin    = regexp.MustCompile(`(?m)^ *-?\d+ (.*)\n +release (?:.*,)?o=([^,\n]*)`)
	installedIndex = regexp.MustCompile(`(?m)^(\S+):\n(?: .*\n)*? \*\*\* .*\n +-?\d+ (.*)`)
)

func (m *packageFacts) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	isApt := func(name string) bool { return strings.EqualFold(name, "apt") || strings.EqualFold(name, "auto") }
	if m.Managers != nil && !slices.ContainsFunc(m.Managers, isApt) {
		return nil, errors.New(`manager: pgrun lists only the packages of apt: use "auto" or "apt"`)
	}
	native, err := commandOutput(ctx, c, "dpkg", "--print-architecture")
	if err != nil {
		return nil, err
	}
	listed, err := commandOutput(ctx, c, "dpkg-query", "--show", "--showformat",
		`${db:Status-Status}\t${Package}\t${Version}\t${Architecture}\t${Section}\n`)
	if err != nil {
		return nil, err
	}
	r := &packageFactsResult{}
	r.Facts.Packages = parsePackages(listed, strings.TrimSpace(native))
	return r, r.Facts.Packages.addOrigins(ctx, c)
}

func parsePackages(listed, nativeArch string) packagesByName {
	packages := packagesByName{}
	for _, line := range lists.Lines(listed) {
		fields := strings.Split(line, "\t")
		if len(fields) != 5 || fields[0] == "not-installed" || fields[0] == "config-files" {
			continue
		}
		p := packageFact{Name: fields[1], Version: fields[2], Arch: fields[3], Category: fields[4], Source: "apt"}
		if p.Arch != nativeArch && p.Arch != "all" {
			p.Name += ":" + p.Arch
		}
		packages[p.Name] = []packageFact{p}
	}
	return packages
}

// addOrigins sets the origin of each package to that of the first index that offers the installed version.
func (packages packagesByName) addOrigins(ctx context.Context, c *module.Call) error {
	indexes, err := commandOutput(ctx, c, "apt-cache", "policy")
	if err != nil {
		return err
	}
	origins := map[string]string{}
	for _, found := range indexOrigin.FindAllStringSubmatch(indexes, -1) {
		origins[found[1]] = found[2]
	}
	const maxNames = 1000 // longer output would be truncated
	for names := range slices.Chunk(slices.Sorted(maps.Keys(packages)), maxNames) {
		policies, err := commandOutput(ctx, c, append([]string{"apt-cache", "policy"}, names...)...)
		if err != nil {
			return err
		}
		for _, found := range installedIndex.FindAllStringSubmatch(policies, -1) {
			if versions := packages[found[1]]; versions != nil {
				versions[0].Origin = origins[found[2]]
			}
		}
	}
	return nil
}
