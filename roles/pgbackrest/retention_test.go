package pgbackrest_test

import (
	"strings"
	"testing"
)

func TestASelfConfiguringHostKeepsItsRetention(t *testing.T) {
	for _, x := range []struct{ after, consent, want string }{
		{"keep_days: 3", "", "retention-full=14\n"},
		{"keep_full: 20", "", "retention-full-type=time\n"},
		{"keep_days: 30", "", "retention-full=30\n"},
		{"keep_days: 3", "orders", "retention-full=3\n"},
		{"options: {backup: {repo-retention-diff: 1}}", "", "retention-full=14\n"},
	} {
		c, h := newInventory(t, password), newMachine()
		h.Say("  --repo-retention-diff  number\n", "pgbackrest", "help")
		if steps, err := c.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		for _, host := range c.Hosts {
			host.Sections["pgbackrest"] = password + "\n" + x.after
		}
		c.Unattended, c.Given = true, map[string]string{"consent": x.consent}
		_, err := c.Apply(t, "backup1", "pgbackrest", h, false)
		text := h.Content("/etc/pgbackrest/pgbackrest.conf")
		if err != nil || !strings.Contains(text, x.want) || strings.Contains(text, "retention-diff") {
			t.Errorf("%+v: %v\n%s", x, err, text)
		}
	}
}
