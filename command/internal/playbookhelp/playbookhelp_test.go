package playbookhelp

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
)

func TestEachBuiltInHasItsHelp(t *testing.T) {
	for _, name := range playbooks.BuiltIns() {
		h := DescribeBuiltIn(name, roles.Registry())
		if slices.Contains([]string{h.Summary, h.Interrupts, h.Deletes, h.Manual, h.Purpose}, "") || len(h.Examples) == 0 {
			t.Errorf("the header of %s lacks a part: %+v", name, h.Header)
		}
		for _, v := range h.Variables {
			if v.Form == "" || v.What == "" {
				t.Errorf("%s: the variable %s needs Form and What", name, v.Name)
			}
		}
		for line := range strings.Lines(h.Usage() + "\n" + h.Body()) {
			if len(line) > 81 {
				t.Errorf("%s: wider than 80 columns: %s", name, line)
			}
		}
	}
}

func TestListHasOneLineForEachBuiltIn(t *testing.T) {
	const purposes = 5 // a mistyped one would be a sixth
	if groups := playbookinfo.BuiltIns(); len(groups) != purposes {
		t.Errorf("the purposes are %+v", groups)
	}
	if got, want := strings.Count(ListBuiltIns(), "\n"), len(playbooks.BuiltIns())+2*purposes; got != want {
		t.Errorf("%d lines, want %d: shorten a summary\n%s", got, want, ListBuiltIns())
	}
}

func TestExamplesUseTheVariablesOfTheirPlaybook(t *testing.T) {
	given := regexp.MustCompile(`-e "?(\w+)=`)
	for _, name := range playbooks.BuiltIns() {
		for _, example := range DescribeBuiltIn(name, roles.Registry()).Examples {
			takes := DescribeBuiltIn(strings.Fields(example)[1], roles.Registry()).Variables // none for other commands
			for _, match := range given.FindAllStringSubmatch(example, -1) {
				if !slices.ContainsFunc(takes, func(v runner.Variable) bool { return v.Name == match[1] }) {
					t.Errorf("%s: the playbook has no variable %s", example, match[1])
				}
			}
			if strings.Contains(example, "consent=") {
				t.Errorf("%s: pasting it would skip the plan and the question", example)
			}
			for _, v := range takes {
				if v.Required && !strings.Contains(example, "-e "+v.Name+"=") {
					t.Errorf("%s: %s is required", example, v.Name)
				}
			}
		}
	}
}

// Scripts rely on this: a consent that a release did not require must stay optional.
func TestWhichBuiltInsNeedConsent(t *testing.T) {
	var required, optional []string
	for _, name := range playbooks.BuiltIns() {
		for _, v := range DescribeBuiltIn(name, roles.Registry()).Variables {
			switch short := strings.TrimSuffix(name, ".yml"); {
			case v.Optional && v.When != "":
				optional = append(optional, short+":"+v.When)
			case v.Optional:
				optional = append(optional, short)
			case v.Consent:
				required = append(required, short)
			}
		}
	}
	if got, want := strings.Join(required, " "), "backup-expire destroy drill failover import-switchover "+
		"import-undo major-upgrade-undo major-upgrade rebuild-etcd recover-quorum region-failover region-rejoin "+
		"restore"; got != want {
		t.Errorf("required: %s", got)
	}
	if got, want := strings.Join(optional, " "), "clone import:from reboot:outage region-switchover reinit remove-node "+
		"restore-copy:end restore-undo stop system-upgrade:outage"; got != want {
		t.Errorf("optional: %s", got)
	}
}
