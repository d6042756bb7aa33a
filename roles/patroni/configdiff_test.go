package patroni_test

import (
	"strings"
	"testing"
)

// A changed cluster-wide setting appears in only one diff per run, that of the settings in etcd. The file's diff shows
// only other changes.
func TestASettingOfAllMembersIsShownOnce(t *testing.T) {
	const file = "file /etc/patroni/config.yml"
	for _, c := range []struct {
		name, patroni, postgres string
		why, shows              string // of the file
	}{
		{"a setting of all", "ttl: 40", "", "the bootstrap settings differ", ""},
		{"one of the server", "", "parameters: {track_io_timing: false}", "the bootstrap settings differ", ""},
		{"one of the member", "tags: {nofailover: true}", "", "content differs", "+    nofailover: true"},
		{"both", "{ttl: 40, tags: {nofailover: true}}", "", "content differs", "+    nofailover: true"},
	} {
		for _, check := range []bool{true, false} {
			for _, host := range []string{"db1", "db2"} {
				m := newMachine(t, "db1")
				apply(t, threeMembers(nil), host, m, false)
				steps, err := threeMembers(map[string]string{"patroni": c.patroni, "postgres": c.postgres}).Apply(t, host,
					"patroni", m, check)
				if err != nil {
					t.Fatalf("%s, on %s: %v\n%s", c.name, host, err, steps)
				}
				for _, step := range steps.List() {
					if step.Name == file && (step.Why != c.why || !strings.Contains(step.Diff, c.shows) || c.shows == "" && step.Diff != "" || strings.Contains(step.Diff, "ttl")) {
						t.Errorf("%s, on %s: %s\n%s", c.name, host, step.Why, step.Diff)
					}
				}
				if !strings.Contains(steps.String(), "changed: "+file) {
					t.Errorf("%s, on %s: the file stays as it was:\n%s", c.name, host, steps)
				}
			}
		}
	}
}
