package command

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/modules/quote"
)

const vaultFlagsHelp = `  -J, --ask-vault-pass     ask for the vault password (--ask-vault-password)
      --vault-password-file FILE
                           read it from a file or a script (--vault-pass-file)
      --vault-id ID@SOURCE
                           a labelled password, from a file, script or "prompt"
`

// prompt is the password source that means asking on the terminal.
const prompt = "prompt"

const vaultFlags = "vault-id vault-password-file ask-vault-pass"

// vaultOf returns a decryption function that tries all of the command's vault passwords.
func vaultOf(c *cli.Context) config.Vault {
	s := settingsOf(c)
	return slices.Concat(s.given, s.configured).Decrypt
}

// vaultArgs returns the vault flags as given, for use in a suggested command line.
func vaultArgs(c *cli.Context) []string {
	var words []string
	for _, flag := range []string{"vault-id", "vault-password-file"} {
		for _, source := range c.StringSlice(flag) {
			words = append(words, "--"+flag, quote.ShellIfNeeded(source))
		}
	}
	if c.Bool("ask-vault-pass") {
		words = append(words, "-J")
	}
	return words
}

func givenKeys(c *cli.Context) vault.Keyring {
	var ring vault.Keyring
	for _, id := range slices.Concat(c.StringSlice("vault-id"), c.StringSlice("vault-password-file")) {
		ring = append(ring, keyOf(c, ansiblecfg.Setting{Value: id}, isEncryptOnly(c)))
	}
	if c.Bool("ask-vault-pass") {
		ring = append(ring, promptKey("", isEncryptOnly(c)))
	}
	return ring
}

func configuredKeys(c *cli.Context, cfg ansiblecfg.Config) vault.Keyring {
	var ring vault.Keyring
	for _, id := range cfg.Get("defaults", "vault_identity_list", "ANSIBLE_VAULT_IDENTITY_LIST").Split(",") {
		if _, source := splitVaultID(id.Value); source != prompt || isInteractive() {
			ring = append(ring, keyOf(c, id, isEncryptOnly(c)))
		}
	}
	if file := cfg.Get("defaults", "vault_password_file", "ANSIBLE_VAULT_PASSWORD_FILE"); file.Value != "" {
		ring = append(ring, fileKey(c, "", file, isEncryptOnly(c)))
	}
	if cfg.Get("defaults", "ask_vault_pass", "ANSIBLE_ASK_VAULT_PASS").True() && isInteractive() &&
		!c.Bool("ask-vault-pass") {
		ring = append(ring, promptKey("", isEncryptOnly(c)))
	}
	return ring
}

// splitVaultID splits LABEL@SOURCE. The label is optional, and the source may be a path with an @ in a directory name.
func splitVaultID(id string) (label, source string) {
	if label, source, ok := strings.Cut(id, "@"); ok && !strings.Contains(label, "/") {
		return label, source
	}
	return "", id
}

func keyOf(c *cli.Context, id ansiblecfg.Setting, isNew bool) *vault.Key {
	label, source := splitVaultID(id.Value)
	if source == prompt {
		return promptKey(label, isNew)
	}
	id.Value = source
	return fileKey(c, label, id, isNew)
}

func fileKey(c *cli.Context, label string, file ansiblecfg.Setting, isNew bool) *vault.Key {
	from := file.Path()
	if file.From != "" {
		from += " (" + file.From + ")"
	}
	return vault.NewFileKey(label, from, func() (vault.Password, error) {
		if err := checkScript(c, file); err != nil {
			return vault.Password{}, err
		}
		password, err := vault.ReadPassword(c.Context, file.Path(), label)
		if err != nil {
			return vault.Password{}, err
		}
		if warning := password.Warning(); isNew && warning != "" {
			warnf(c, "the vault password from %s %s", from, warning)
		}
		return password, nil
	})
}

// promptKey prompts for a password. It asks twice for a new password, because data encrypted with a mistyped one could
// not be decrypted.
func promptKey(label string, isNew bool) *vault.Key {
	which := ""
	if label != "" {
		which = " (" + label + ")"
	}
	return vault.NewKey(label, "the prompt", func() (string, error) {
		if !isNew {
			return vault.Ask("Vault password" + which)
		}
		password, err := vault.Ask("New vault password" + which)
		if err != nil {
			return "", err
		}
		if again, err := vault.Ask("Confirm new vault password" + which); again != password {
			return "", cmp.Or(err, errors.New("the two passwords differ"))
		}
		return password, nil
	})
}

// checkScript returns an error if other users could change a vault password script, or the ansible.cfg that names the
// script.
func checkScript(c *cli.Context, file ansiblecfg.Setting) error {
	if file.File == "" || trustsAll(c) || !vault.IsScript(file.Path()) {
		return nil
	}
	trust := config.NewTrust()
	trust.Consent = "set " + trustVariable + "=1 if you trust everyone who can change it"
	return trust.CheckScript(file.Path(), file.File)
}
