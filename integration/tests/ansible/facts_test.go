//go:build integration

package ansible

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/twins"
)

var (
	// unsteadyFact matches the facts that change between two runs. The order of a Python set does too.
	unsteadyFact = regexp.MustCompile(`^(date_time\.|loadavg\.|memory_mb\.|(mem|swap)free_mb|uptime_seconds|` +
		`mounts\.\d+\.\w+_(available|used)|virtualization_tech_)`)
	// sessionFact matches those that describe the program's own session.
	sessionFact = regexp.MustCompile(`^(env\.|_ansible)`)
)

// compareFacts requires that pgrun has each fact of Ansible with the same value, or warns a task that names it.
func compareFacts(t *testing.T, w twins.Lab) {
	t.Helper()
	host := w.Host(twins.ByAnsible + "-one")
	gather := func(by string) map[string]string {
		address := "ansible_host=" + fmt.Sprint(host.Address)
		if o := w.Play(t, by, "facts/site.yml", "-e", "by="+by, "-e", address); o.Code != "0" {
			t.Fatalf("%s exits %s:\n%s", by, o.Code, harness.Tail(o.Output, 3000))
		}
		facts := map[string]string{}
		flattenJSON(facts, "", []byte(harness.Exec(t, host, "cat", "/var/tmp/facts-"+by+".json")))
		return facts
	}
	theirs, ours := gather(twins.ByAnsible), gather(twins.ByPgrun)
	var lacking []string
	book := "- hosts: one\n  tasks:\n"
	for path, want := range theirs {
		switch got, has := ours[path]; {
		case sessionFact.MatchString(path):
		case !has:
			if top, _, _ := strings.Cut(path, "."); top == "devices" || top == "device_links" {
				path = top // a run prints only 40 warnings
			}
			if slices.Contains(lacking, path) {
				continue
			}
			lacking = append(lacking, path)
			book += fmt.Sprintf("  - debug: {var: \"ansible_facts['%s']\"}\n", strings.ReplaceAll(path, ".", "']['"))
		case got != want && !unsteadyFact.MatchString(path):
			t.Errorf("%s is %s, and %s in Ansible", path, got, want)
		}
	}
	w.WriteFile(t, "facts/lacking.yml", book)
	warnings := w.Play(t, twins.ByPgrun, "facts/lacking.yml", "--syntax-check").Output
	for at, path := range lacking {
		if !strings.Contains(warnings, fmt.Sprintf("lacking.yml:%d:18: pgrun lacks", at+3)) {
			t.Errorf("pgrun lacks %s, which is %s, and does not warn", path, theirs[path])
		}
	}
	t.Logf("Ansible has %d values; pgrun lacks %s", len(theirs), lacking)
}

// flattenJSON stores the values of a document by their dotted paths. A list of strings is one value.
func flattenJSON(values map[string]string, path string, text json.RawMessage) {
	var object map[string]json.RawMessage
	var objects []map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err == nil {
		for key, inner := range object {
			flattenJSON(values, strings.TrimPrefix(path+"."+key, "."), inner)
		}
		return
	}
	if path == "interfaces" { // Ansible's order changes from run to run
		names := strings.Split(strings.Trim(string(text), "[]"), ", ")
		values[path] = fmt.Sprint(slices.Sorted(slices.Values(names)))
		return
	}
	if err := json.Unmarshal(text, &objects); err != nil {
		values[path] = string(text)
		return
	}
	if path == "mounts" { // Ansible lists them in the order in which its threads end
		slices.SortFunc(objects, func(a, b map[string]json.RawMessage) int { return slices.Compare(a["mount"], b["mount"]) })
	}
	for at, item := range objects {
		for key, inner := range item {
			flattenJSON(values, fmt.Sprintf("%s.%d.%s", path, at, key), inner)
		}
	}
}
