package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const psqlPath = "/usr/lib/postgresql/17/bin/psql"

// withLocaleSources lets a host generate German locales.
func withLocaleSources(h *fake.Host) {
	h.Put("/usr/share/i18n/SUPPORTED", "de_DE.UTF-8 UTF-8\nde_DE ISO-8859-1\n")
	h.Put("/usr/share/i18n/locales/de_DE", "")
	h.Put("/usr/share/i18n/charmaps/UTF-8.gz", "")
	h.Say("C\nC.utf8\n", "locale", "-a")
	for _, program := range []string{"rm", "localedef", "chmod", "find", "mv"} {
		h.Say("", program)
	}
}

func TestInitdbGetsTheProvider(t *testing.T) {
	for section, want := range map[string]string{
		"icu_locale: sv-SE":       "- locale-provider: icu - icu-locale: sv-SE",
		"builtin_locale: C.UTF-8": "- locale-provider: builtin - builtin-locale: C.UTF-8",
	} {
		c := threeMembers(map[string]string{"patroni": section})
		role := c.Role(t, "db1", "patroni").(*patroni.Role)
		text, err := role.Render(c.Observer(t, "db1", "patroni", nil), postgres.Machine{CPUs: 2, Memory: 4 << 30})
		if err != nil || !strings.Contains(strings.Join(strings.Fields(string(text)), " "), want) {
			t.Errorf("%s: %v\n%s", section, err, text)
		}
	}
}

func TestChecksRefuseLocalesOfANewCluster(t *testing.T) {
	for _, c := range []struct{ role, section, want string }{
		{"patroni", "locale: de_DR.UTF-8", `patroni.locale: there is no locale "de_DR.UTF-8" (did you mean "de_DE.UTF-8"?)`},
		{"patroni", "locale: de_DE", "de_DE is for the character set ISO-8859-1"},
		{"postgres", "databases: [{name: d, locale: de_DE}]", "or give the database that encoding"},
		{"postgres", "parameters: {lc_time: german}", `lc_time of postgres.parameters: there is no locale "german"`},
	} {
		h, cluster := fake.New(), threeMembers(map[string]string{c.role: c.section})
		withLocaleSources(h)
		target, _ := cluster.Target(t, "db1", "patroni", h, false)
		err := cluster.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), c.want) || h.Log() != "" {
			t.Errorf("%s: %v\n%s", c.section, err, h.Log())
		}
	}
}

func TestAnExistingClusterIgnoresAnUnknownLocale(t *testing.T) {
	m := newMachine(t, "db1")
	withLocaleSources(m.Host)
	apply(t, threeMembers(nil), "db1", m, false)
	apply(t, threeMembers(map[string]string{"patroni": "locale: de_DR.UTF-8"}), "db1", m, false)
}

func TestANewMemberGeneratesTheNotedLocalesBeforeItStarts(t *testing.T) {
	m := newMachine(t, "db1")
	withLocaleSources(m.Host)
	for _, address := range []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"} {
		m.Serve("GET", "http://"+address+":8008/config", 200, `{"pgrun": {"locales": "de_DE.utf8"}}`)
	}
	steps, _ := threeMembers(nil).Apply(t, "db2", "patroni", m, true) // the fake serves incomplete settings
	before, _, starts := strings.Cut(steps.String(), "service patroni")
	if !starts || !strings.Contains(before, "locale de_DE.utf8") {
		t.Errorf("steps:\n%s", steps)
	}
}

func TestStatusNamesALackingLocale(t *testing.T) {
	for want, refused := range map[string]error{
		"lacks the locale de_DE.UTF-8, which the database shop uses: to generate the locale, run `pgrun site.yml`": nil,
		"lacks the cluster's locale": fake.Exit(2, `LC_COLLATE "de_DE.UTF-8", which is not recognized by setlocale().`),
	} {
		m, c := newMachine(t, "db1"), threeMembers(nil)
		apply(t, c, "db1", m, false)
		withLocaleSources(m.Host)
		m.Put("/var/lib/postgresql/17/orders/postmaster.pid", "")
		m.Answer(func(c modules.Command) (string, error) {
			switch script := string(c.Stdin); {
			case strings.Contains(script, "datctype"):
				return `{"users": {"C.UTF-8": "the database app", "de_DE.UTF-8": "the database shop"}}`, refused
			case strings.Contains(script, "lc_monetary"):
				return "", fake.Exit(3, "invalid value")
			}
			return m.psql(c)
		}, psqlPath)
		s, err := c.Action(t, "db2", "patroni", "status").Show(t.Context(), c.Observer(t, "db2", "patroni", m))
		if err != nil || len(roletest.Faults(s)) != 1 || !strings.Contains(fmt.Sprint(roletest.Faults(s)), want) {
			t.Errorf("%q, %v; want %q", roletest.Faults(s), err, want)
		}
	}
}
