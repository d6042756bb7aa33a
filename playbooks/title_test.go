package playbooks

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestBuiltInTitlesBeginWithAVerb(t *testing.T) {
	verbs := strings.Fields(`add apply archive back begin check choose close configure copy create delete download end
		fence finish install keep let list make open pause prepare promote put read reboot rebuild record rehearse release
		reload remove repeat replace restart restore resume roll route run set sign start stop switch take test update
		upgrade verify wait`)
	for _, name := range BuiltIns() {
		for _, play := range LoadWith(name, Options{BuiltIn: true}, &config.Files{}, &config.Problems{}).Plays {
			if verb, rest, _ := strings.Cut(play.Title, " "); rest == "" || !slices.Contains(verbs, verb) {
				t.Errorf(`%s: the heading %q does not say what is done: add "# title: ..." to the name`, name, play.Title)
			}
		}
	}
}

func TestOnlyBuiltInPlaysHaveTitles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mine.yml")
	const text = "- name: mine # title: other\n  hosts: all\n  roles: [{action: apply}]\n- import_playbook: site.yml\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, play := range Load(path, &config.Files{}, &config.Problems{}).Expand(Catalog{{Name: "a", Group: "b"}}).Plays {
		got = append(got, play.Name+"="+play.Title)
	}
	if want := []string{"mine, b=", "apply, b=configure the hosts (b)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
