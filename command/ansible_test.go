package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestFlagsOverrideVariablesAndAnsibleCfg(t *testing.T) {
	const cfg = "# ours\n[defaults]\nRemote_User: filed ; why\nforks=5\nprivate_key_file = 'key'\n" +
		"roles_path = roles:\n  /srv/$TEAM\n[privilege_escalation]\nbecome = True\nbecome_user = postgres\n"
	for _, c := range []struct{ cfg, variable, args, want string }{
		{cfg, "", "", "filed 5 DIR/key true postgres [DIR/roles /srv/dba]"},
		{cfg, "ANSIBLE_REMOTE_USER=set", "-f 7", "set 7 DIR/key true"},
		{cfg, "ANSIBLE_REMOTE_USER=set", "-u given", "given 5"},
		{cfg, "ANSIBLE_BECOME=no", "", "filed 5 DIR/key false"},
		{cfg, "ANSIBLE_ROLES_PATH=a:b", "", "[a b]"},
		{"", "", "", " 50  false  [DIR/.ansible/roles /usr/share/ansible/roles /etc/ansible/roles]"},
		{"[defaults]\nforks = 0\n", "", "", "forks in DIR/.ansible.cfg is ignored: must be a number"},
		{"[defaults]\nprivate_key_file = gone\n", "", "", "DIR/gone: there is no such file\n 50  false"},
		{"forks = 3\n", "", "", "DIR/.ansible.cfg:1 is ignored"},
	} {
		t.Run(c.want, func(t *testing.T) {
			home := t.TempDir()
			for name, text := range map[string]string{".ansible.cfg": c.cfg, "key": ""} {
				if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for variable := range strings.FieldsSeq("ANSIBLE_CONFIG= TEAM=dba HOME=" + home + " " + c.variable) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			if got := strings.ReplaceAll(effectiveFlags(t, c.args), home, "DIR"); !strings.Contains(got, c.want) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// effectiveFlags returns the warnings, followed by the effective flag values of a command line.
func effectiveFlags(t *testing.T, args string) string {
	t.Helper()
	var out strings.Builder
	app := &cli.App{
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}}, &cli.StringFlag{Name: "private-key"},
			&cli.IntFlag{Name: "forks", Aliases: []string{"f"}, Value: 50},
			&cli.BoolFlag{Name: "become"}, &cli.StringFlag{Name: "become-user"},
		},
		ErrWriter: &out, Before: useSettings,
		Action: func(c *cli.Context) error {
			_, err := fmt.Fprintln(&out, c.String("user"), c.Int("forks"), c.String("private-key"), c.Bool("become"),
				c.String("become-user"), rolesPath(c))
			return err
		},
	}
	if err := app.Run(strings.Fields("pgrun " + args)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
