package command

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// settings holds the values from ansible.cfg and the ANSIBLE_* variables, and the vault passwords.
type settings struct {
	ansiblecfg.Config
	given, configured vault.Keyring // vault passwords from flags, and those from the environment or ansible.cfg
}

type settingsKey struct{}

// settingsOf returns the settings that useSettings loaded.
func settingsOf(c *cli.Context) settings {
	s, _ := c.Context.Value(settingsKey{}).(settings)
	return s
}

// withSettings adds Ansible's settings and the vault flags to a subcommand that reads an inventory.
func withSettings(cmd *cli.Command) {
	if !hasFlag(cmd, "inventory") {
		return
	}
	cmd.Before = useSettings
	if !hasFlag(cmd, "vault-id") {
		cmd.Flags = append(cmd.Flags, flagsOf(vaultFlags)...)
	}
	if !strings.Contains(cmd.Description, "--vault-id") {
		const inventoryHelp = "(default: inventory.yml)\n"
		cmd.Description = strings.Replace(cmd.Description, inventoryHelp, inventoryHelp+vaultFlagsHelp, 1)
	}
}

func hasFlag(cmd *cli.Command, name string) bool {
	return slices.ContainsFunc(cmd.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
}

func warnf(c *cli.Context, format string, args ...any) {
	fmt.Fprintf(c.App.ErrWriter, "warning: %s\n", quote.Printable(fmt.Sprintf(format, args...)))
}

// useSettings reads Ansible's settings and uses them as defaults for unset flags. An invalid setting causes only a
// warning, because the command may not need that setting.
func useSettings(c *cli.Context) error {
	cfg := ansiblecfg.Load()
	for _, warning := range cfg.Warnings {
		warnf(c, "%s", warning)
	}
	s := settings{Config: cfg, given: givenKeys(c), configured: configuredKeys(c, cfg)}
	c.Context = context.WithValue(c.Context, settingsKey{}, s)
	if hasFlag(c.Command, "user") && !c.Bool("local") {
		warnUnsupported(c, cfg)
	}
	for _, d := range flagDefaults(c) {
		setting := cfg.Get(d.section, d.key, d.variable)
		if setting.Value == "" || !hasFlag(c.Command, d.flag) || c.IsSet(d.flag) {
			continue
		}
		value, err := d.value(setting)
		if err == nil && value != "" {
			err = c.Set(d.flag, value)
		}
		if err != nil {
			warnf(c, "%s is ignored: %v", setting.From, err)
		}
	}
	return nil
}

// flagDefault maps an Ansible setting to a flag. If value returns "", the flag stays unset.
type flagDefault struct {
	flag, section, key, variable string
	value                        func(ansiblecfg.Setting) (string, error)
}

func flagDefaults(c *cli.Context) []flagDefault {
	const defaults, become = "defaults", "privilege_escalation"
	text := func(s ansiblecfg.Setting) (string, error) { return s.Value, nil }
	passwordFile := func(s ansiblecfg.Setting) (string, error) {
		if c.Bool("ask-become-pass") {
			return "", nil
		}
		if err := checkScript(c, s); err != nil {
			return "", err
		}
		return presentFile(s)
	}
	ask := func(s ansiblecfg.Setting) (string, error) {
		if c.IsSet("become-password-file") || !isInteractive() {
			return "", nil
		}
		return switchedOn(s)
	}
	return []flagDefault{
		{"user", defaults, "remote_user", "ANSIBLE_REMOTE_USER", text},
		{"private-key", defaults, "private_key_file", "ANSIBLE_PRIVATE_KEY_FILE", presentFile},
		{"forks", defaults, "forks", "ANSIBLE_FORKS", positiveNumber},
		{"force-handlers", defaults, "force_handlers", "ANSIBLE_FORCE_HANDLERS", switchedOn},
		{"become", become, "become", "ANSIBLE_BECOME", switchedOn},
		{"become-user", become, "become_user", "ANSIBLE_BECOME_USER", text},
		{"become-password-file", defaults, "become_password_file", "ANSIBLE_BECOME_PASSWORD_FILE", passwordFile},
		{"ask-become-pass", become, "become_ask_pass", "ANSIBLE_BECOME_ASK_PASS", ask},
	}
}

func presentFile(s ansiblecfg.Setting) (string, error) {
	file, err := os.Open(s.Path())
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.Path(), inputfile.Reason(err))
	}
	return s.Path(), file.Close()
}

func positiveNumber(s ansiblecfg.Setting) (string, error) {
	n, _ := strconv.Atoi(s.Value) // 0 if it is not a number
	if n < 1 {
		return "", fmt.Errorf("must be a number of at least 1, not %q", s.Value)
	}
	return strconv.Itoa(n), nil
}

func switchedOn(s ansiblecfg.Setting) (string, error) {
	if s.True() {
		return "true", nil
	}
	return "", nil
}

// warnUnsupported warns about Ansible settings that pgrun ignores, because an operator may rely on them.
func warnUnsupported(c *cli.Context, cfg ansiblecfg.Config) {
	for _, s := range []ansiblecfg.Setting{
		cfg.Get("defaults", "host_key_checking", "ANSIBLE_HOST_KEY_CHECKING"),
		cfg.Get("ssh_connection", "host_key_checking", "ANSIBLE_SSH_HOST_KEY_CHECKING"),
	} {
		if s.Value != "" && !s.True() {
			warnf(c, "%s is ignored: host keys are always checked; --accept-new-host-keys accepts new ones", s.From)
			break
		}
	}
	const noPython = "pgrun runs no Python, and has its own modules, filters, tests and lookups"
	for _, ignored := range []struct{ key, usual, advice string }{
		{"any_errors_fatal", "false", "set it in the plays"},
		{"remote_port", "", "set ansible_port in the inventory"},
		{"hash_behaviour", "replace", "a mapping replaces one of the same name; merge them with the filter combine"},
		{"library", "", noPython}, {"action_plugins", "", noPython}, {"filter_plugins", "", noPython},
		{"test_plugins", "", noPython}, {"lookup_plugins", "", noPython},
	} {
		s := cfg.Get("defaults", ignored.key, "ANSIBLE_"+strings.ToUpper(ignored.key))
		if s.Value != "" && !strings.EqualFold(s.Value, ignored.usual) {
			warnf(c, "%s is ignored: %s", s.From, ignored.advice)
		}
	}
	var unread []string
	for _, key := range []string{"ssh_args", "ssh_common_args", "ssh_extra_args"} {
		if s := cfg.Get("ssh_connection", key, "ANSIBLE_"+strings.ToUpper(key)); s.Value != "" {
			unread = append(unread, s.From)
		}
	}
	if len(unread) > 0 {
		warnf(c, "%s: ignored; set ansible_ssh_common_args in the inventory, or use ~/.ssh/config",
			strings.Join(unread, ", "))
	}
}

// rolesPath returns the directories to search for roles, in addition to the playbook's.
func rolesPath(c *cli.Context) []string {
	s := settingsOf(c).Get("defaults", "roles_path", "ANSIBLE_ROLES_PATH")
	s.Value = cmp.Or(s.Value, "~/.ansible/roles:/usr/share/ansible/roles:/etc/ansible/roles")
	return s.Paths(":")
}

// collectionsPath returns the directories in which collections are installed, in addition to the playbook's.
func collectionsPath(c *cli.Context) []string {
	s := settingsOf(c).Get("defaults", "collections_path", "ANSIBLE_COLLECTIONS_PATH")
	s.Value = cmp.Or(s.Value, "~/.ansible/collections:/usr/share/ansible/collections")
	return append(s.Paths(":"), "/usr/lib/python3/dist-packages") // of Debian's package ansible
}

// applyTaskSettings adds what only tasks read to the options of a run.
func applyTaskSettings(c *cli.Context, o *control.Options) {
	if c.String("connection") == "local" &&
		slices.ContainsFunc(o.Playbook.Plays, func(p playbooks.Play) bool { return len(p.Roles) > 0 }) {
		o.Problems.Add(config.Pos{File: "--connection"}, "", "pgrun's own roles would configure this machine as every "+
			"host: use --local on the host itself")
	}
	managed := settingsOf(c).Get("defaults", "ansible_managed", "")
	if managed.Value != "" {
		o.Managed = timeDirective.ReplaceAllString(strings.NewReplacer("{{", "{", "}}", "}", "{file}", "{{ template_path }}",
			"{host}", "{{ template_host }}", "{uid}", "{{ template_uid }}").Replace(managed.Value),
			"{{ template_mtime.strftime('$0') }}")
	}
	host, _ := os.Hostname() // then it is empty
	o.MagicVars = value.Set(value.Map(), "template_host", value.Text(host))
	value.Set(o.MagicVars, "ansible_forks", value.Int(c.Int("forks")))
	value.Set(o.MagicVars, "ansible_inventory_sources", value.Texts(o.Inventory.Paths))
	if value.Set(o.MagicVars, "ansible_config_file", value.Null()); managed.File != "" {
		file, _ := filepath.Abs(managed.File) // it has been read
		value.Set(o.MagicVars, "ansible_config_file", value.Text(file))
	}
	if o.Limit != "" {
		value.Set(o.MagicVars, "ansible_limit", value.Text(o.Limit))
	}
	if o.UserSet = c.IsSet("user"); isInteractive() {
		o.ReadAnswer = readTypedLine
	}
}

var timeDirective = regexp.MustCompile(`%[A-Za-z%]`)

// readTypedLine reads from the terminal until the run is stopped.
func readTypedLine(ctx context.Context, echo bool, showPrompt func()) (string, error) {
	terminal := int(os.Stdin.Fd())
	state, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	discardPending(os.Stdin)
	showPrompt()
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		if echo {
			line, _, err = bufio.NewReader(os.Stdin).ReadLine()
		} else {
			line, err = term.ReadPassword(terminal)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return string(line), err
	case <-ctx.Done():
		return "", errors.Join(errors.New("the run was stopped at the prompt"), term.Restore(terminal, state))
	}
}

// discardPending drops what was typed earlier, since a stray Enter must not confirm a prompt.
func discardPending(input *os.File) {
	for buffer := make([]byte, 4096); ; {
		var readable unix.FdSet
		readable.Set(int(input.Fd()))
		if ready, _ := unix.Select(int(input.Fd())+1, &readable, nil, nil, &unix.Timeval{}); ready < 1 {
			return
		}
		if _, err := input.Read(buffer); err != nil {
			return
		}
	}
}
