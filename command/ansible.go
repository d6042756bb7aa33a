package command

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/vault"
)

// settings are what a command takes from ansible.cfg and the ANSIBLE_* variables, and its vault passwords.
type settings struct {
	ansiblecfg.Config
	given, configured vault.Keyring // by flags; by a variable or the file
}

type settingsKey struct{}

// settingsOf returns what useSettings has found.
func settingsOf(c *cli.Context) settings {
	s, _ := c.Context.Value(settingsKey{}).(settings)
	return s
}

// withSettings gives a verb that reads an inventory Ansible's settings, and the flags of the vault.
func withSettings(verb *cli.Command) {
	if !hasFlag(verb, "inventory") {
		return
	}
	verb.Before = useSettings
	if !hasFlag(verb, "vault-id") {
		verb.Flags = append(verb.Flags, flagsOf(vaultFlags)...)
	}
	if !strings.Contains(verb.Description, "--vault-id") {
		const inventoryHelp = "(default: inventory.yml)\n"
		verb.Description = strings.Replace(verb.Description, inventoryHelp, inventoryHelp+vaultFlagsHelp, 1)
	}
}

func hasFlag(verb *cli.Command, name string) bool {
	return slices.ContainsFunc(verb.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
}

func warnf(c *cli.Context, format string, args ...any) {
	fmt.Fprintf(c.App.ErrWriter, "warning: %s\n", config.Printable(fmt.Sprintf(format, args...)))
}

// useSettings reads Ansible's settings, and makes them the values of the flags that are not given. One that cannot
// be used is only a warning: the command may not need it.
func useSettings(c *cli.Context) error {
	cfg := ansiblecfg.Load()
	for _, warning := range cfg.Warnings {
		warnf(c, "%s", warning)
	}
	s := settings{Config: cfg, given: givenKeys(c), configured: configuredKeys(c, cfg)}
	c.Context = context.WithValue(c.Context, settingsKey{}, s)
	if hasFlag(c.Command, "user") && !c.Bool("local") {
		warnUnread(c, cfg)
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
			warnf(c, "%s is not used: %v", setting.From, err)
		}
	}
	return nil
}

// flagDefault is a setting that stands for a flag. A value of "" leaves the flag alone.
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
		if c.IsSet("become-password-file") || !attended() {
			return "", nil
		}
		return switchedOn(s)
	}
	return []flagDefault{
		{"user", defaults, "remote_user", "ANSIBLE_REMOTE_USER", text},
		{"private-key", defaults, "private_key_file", "ANSIBLE_PRIVATE_KEY_FILE", presentFile},
		{"forks", defaults, "forks", "ANSIBLE_FORKS", positive},
		{"become", become, "become", "ANSIBLE_BECOME", switchedOn},
		{"become-user", become, "become_user", "ANSIBLE_BECOME_USER", text},
		{"become-password-file", defaults, "become_password_file", "ANSIBLE_BECOME_PASSWORD_FILE", passwordFile},
		{"ask-become-pass", become, "become_ask_pass", "ANSIBLE_BECOME_ASK_PASS", ask},
	}
}

func presentFile(s ansiblecfg.Setting) (string, error) {
	file, err := os.Open(s.Path())
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.Path(), config.Reason(err))
	}
	return s.Path(), file.Close()
}

func positive(s ansiblecfg.Setting) (string, error) {
	n, _ := strconv.Atoi(s.Value) // 0 for what is no number
	if n < 1 {
		return "", fmt.Errorf("write a number of at least 1, not %q", s.Value)
	}
	return strconv.Itoa(n), nil
}

func switchedOn(s ansiblecfg.Setting) (string, error) {
	if s.True() {
		return "true", nil
	}
	return "", nil
}

// warnUnread names the settings of SSH that pgrun does not follow. An operator may rely on them.
func warnUnread(c *cli.Context, cfg ansiblecfg.Config) {
	for _, s := range []ansiblecfg.Setting{
		cfg.Get("defaults", "host_key_checking", "ANSIBLE_HOST_KEY_CHECKING"),
		cfg.Get("ssh_connection", "host_key_checking", "ANSIBLE_SSH_HOST_KEY_CHECKING"),
	} {
		if s.Value != "" && !s.True() {
			warnf(c, "%s is not used: host keys are always checked; --accept-new-host-keys accepts new ones", s.From)
			break
		}
	}
	for _, key := range []string{"any_errors_fatal", "force_handlers", "remote_port", "hash_behaviour"} {
		if s := cfg.Get("defaults", key, "ANSIBLE_"+strings.ToUpper(key)); s.Value != "" {
			warnf(c, "%s is not used: write it into the plays or the inventory", s.From)
		}
	}
	var unread []string
	for _, key := range []string{"ssh_args", "ssh_common_args", "ssh_extra_args"} {
		if s := cfg.Get("ssh_connection", key, "ANSIBLE_"+strings.ToUpper(key)); s.Value != "" {
			unread = append(unread, s.From)
		}
	}
	if len(unread) > 0 {
		warnf(c, "%s: not used; write ansible_ssh_common_args into the inventory, or use ~/.ssh/config",
			strings.Join(unread, ", "))
	}
}

// rolesPath returns the folders in which roles are looked for, besides those of the playbook.
func rolesPath(c *cli.Context) []string {
	s := settingsOf(c).Get("defaults", "roles_path", "ANSIBLE_ROLES_PATH")
	if s.Value == "" {
		s.Value = "~/.ansible/roles:/usr/share/ansible/roles:/etc/ansible/roles"
	}
	return s.Paths(":")
}
