package patroni

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/runner"
)

func TestPasswordsThatAreGuessedOrSpoilPgpass(t *testing.T) {
	good := config.NewSecret("0123456789abcdef")
	for value, want := range map[string]string{
		"0123456789abcdef": "", strings.Repeat(`a:\ "#'`, 5): "", "0123456789abcde": "needs at least 16", "x": "needs at least 16",
		"0123456789abcdef\nmore": "printable ASCII", "grüne Wiesen überall": "printable ASCII", "": "",
	} {
		var problems []string
		peer := runner.Peer{Name: "db1", Groups: []string{"postgres"}}
		v := runner.NewView("orders", peer, []runner.Peer{peer}, nil, func(key, message string, _ bool) { problems = append(problems, key+": "+message) })
		r := &Role{SuperuserPassword: good, ReplicationPassword: good, RewindPassword: config.NewSecret(value), RestapiPassword: good}
		r.ValidateSecrets(v)
		got := strings.Join(problems, "\n")
		if want == "" && got != "" || !strings.Contains(got, want) || want != "" && !strings.HasPrefix(got, "rewind_password: ") || value != "" && strings.Contains(got, value+" ") {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}

// The superuser's password cannot be derived from the probe's.
func TestProbePassword(t *testing.T) {
	superuser := config.NewSecret("0123456789abcdef")
	one := probe.Password(superuser, "orders").Reveal()
	// By 100,000 rounds: a guess costs as much as those of 25 verifiers.
	if want := "b6c84e93052b71b930ae258fde431ecca41c648b798dd4c72f867239080567f9"; one != want || one == probe.Password(superuser, "billing").Reveal() {
		t.Errorf("the password is %q, want %q", one, want)
	}
}
