package scaffold

import (
	"io"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
)

// No answer changes the inventory's structure, or becomes another type or a template.
func TestOddAnswersAreReadBack(t *testing.T) {
	for _, s := range escapetest.Lines(60) {
		if s = strings.TrimSpace(s); s == "" {
			continue
		}
		answers := strings.Join([]string{"bare-minimum", "fd00::,fd00::2,fd00::3", "", s, "", s, s, "none", ""}, "\n")
		wanted, err := Ask(strings.NewReader(answers), io.Discard, false, acceptAny)
		if err != nil {
			if !strings.Contains(err.Error(), "control character") {
				t.Errorf("%q: %v", s, err)
			}
			continue
		}
		text, err := wanted.Inventory("a.yml")
		problems := &config.Problems{}
		hosts := inventory.Parse("a.yml", text, problems).Hosts
		if err != nil || problems.Err() != nil {
			t.Fatalf("%q: %v, %v", s, err, problems.Err())
		}
		_, user := yamlnode.Get(hosts[0].Vars, "ansible_user")
		_, cluster := yamlnode.Get(hosts[0].Section("cluster"), "name")
		_, databases := yamlnode.Get(hosts[0].Section("postgres"), "databases")
		_, database := yamlnode.Get(databases.Content[0], "name")
		for _, n := range []*yaml.Node{user, cluster, database} {
			if n.Value != s || yamlnode.IsTemplate(n) || n.ShortTag() != "!!str" && n.ShortTag() != "!unsafe" {
				t.Errorf("%q is read as %s %q", s, n.ShortTag(), n.Value)
			}
		}
	}
}
