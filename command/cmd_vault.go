package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/command/internal/shell"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
)

const vaultHelp = `The format is the same as ansible-vault's. ACTION is one of:
  encrypt [FILE...]        encrypt files in place; "-" or no FILE reads stdin
  decrypt [FILE...]        decrypt files in place; "-" or no FILE reads stdin
  view FILE...             print the decrypted text
  edit FILE                change an encrypted file with $EDITOR
  create FILE              write a new one with $EDITOR
  rekey FILE...            encrypt files with another password
  encrypt_string [TEXT...]
                           print !vault values; "-" or no TEXT reads stdin

` + vaultFlagsHelp + `      --encrypt-vault-id ID
                           which password to encrypt with, if there are several
      --output FILE        write the result to this file; "-" is stdout
  -n, --name NAME          encrypt_string: variable name for a TEXT; repeatable
      --stdin-name NAME    encrypt_string: variable name for the text on stdin
      --new-vault-password-file FILE
                           rekey: the new password
      --new-vault-id ID@SOURCE
                           rekey: the new password, with a vault id

Without a password from these flags or from ansible.cfg, pgrun asks for one.`

func (p *program) vaultCommand() *cli.Command {
	return &cli.Command{
		Name: "vault", Usage: "Encrypts and decrypts files and values",
		UsageText: "pgrun vault ACTION [flags] [FILE...]", Description: vaultHelp,
		Flags: flagsOf(vaultFlags,
			&cli.StringFlag{Name: "encrypt-vault-id"}, &cli.StringFlag{Name: "output"},
			&cli.StringFlag{Name: "stdin-name"}, &cli.StringSliceFlag{Name: "name", Aliases: []string{"n"}},
			&cli.StringFlag{Name: "new-vault-password-file"}, &cli.StringFlag{Name: "new-vault-id"},
		),
		Before: useSettings,
		Action: func(c *cli.Context) error {
			if err := p.runVault(c); err != nil {
				return usageError{err}
			}
			return nil
		},
	}
}

// vaultAction is one action of pgrun vault.
type vaultAction struct {
	name  string
	flags string // accepted flags, in addition to the password flags
	do    func(v vaultCall, args []string) error
}

func vaultActions() []vaultAction {
	return []vaultAction{
		{"encrypt", "encrypt-vault-id output", vaultCall.encryptFiles},
		{"decrypt", "output", vaultCall.decryptFiles},
		{"view", "", vaultCall.viewFiles},
		{"edit", "encrypt-vault-id", vaultCall.editFile},
		{"create", "encrypt-vault-id", vaultCall.createFile},
		{"rekey", "encrypt-vault-id new-vault-password-file new-vault-id", vaultCall.rekeyFiles},
		{"encrypt_string", "encrypt-vault-id output name stdin-name", vaultCall.encryptStrings},
	}
}

func vaultActionNames() []string {
	return lists.Map(vaultActions(), func(action vaultAction) string { return action.name })
}

// vaultArgument completes the action, and the files after it.
func vaultArgument(place int, word string) []shell.Choice {
	if place == 1 {
		return matchingChoices(word, "", vaultActionNames()...)
	}
	return fileNames(word, anyFile)
}

// isEncryptOnly reports whether the command only encrypts. Such a command has no encrypted data against which to verify
// the password.
func isEncryptOnly(c *cli.Context) bool {
	return c.Command.Name == "vault" && slices.Contains([]string{"encrypt", "encrypt_string", "create"}, c.Args().First())
}

// vaultCall is one invocation of pgrun vault.
type vaultCall struct {
	*program
	c    *cli.Context
	keys vault.Keyring
}

func (p *program) runVault(c *cli.Context) error {
	at := slices.Index(vaultActionNames(), c.Args().First())
	if at < 0 {
		return fmt.Errorf("vault takes one of %s (pgrun vault --help)", strings.Join(vaultActionNames(), ", "))
	}
	action := vaultActions()[at]
	for _, other := range vaultActions() {
		for flag := range strings.FieldsSeq(other.flags) {
			if c.IsSet(flag) && !slices.Contains(strings.Fields(action.flags), flag) {
				return fmt.Errorf("vault %s takes no --%s (pgrun vault --help)", action.name, flag)
			}
		}
	}
	s := settingsOf(c)
	keys := slices.Concat(s.given, s.configured)
	if len(keys) == 0 {
		keys = vault.Keyring{promptKey("", isEncryptOnly(c))}
	}
	return action.do(vaultCall{program: p, c: c, keys: keys}, c.Args().Tail())
}

// encryptionKey returns the password to encrypt with. Flags take precedence over Ansible's settings.
func (v vaultCall) encryptionKey() (*vault.Key, error) {
	s := settingsOf(v.c)
	keys, wanted := v.keys, v.c.String("encrypt-vault-id")
	if wanted == "" && len(s.given) > 0 {
		keys = s.given
	}
	if len(keys) > 1 {
		wanted = cmp.Or(wanted, s.Get("defaults", "vault_encrypt_identity", "ANSIBLE_VAULT_ENCRYPT_IDENTITY").Value)
	}
	var labels []string
	for _, key := range keys {
		if key.Label == wanted || wanted == "" && len(keys) == 1 {
			return key, nil
		}
		labels = append(labels, key.Label)
	}
	return nil, fmt.Errorf("which password should be used to encrypt? Set --encrypt-vault-id to one of the vault ids %s",
		strings.Join(labels, ", "))
}

func (v vaultCall) encryptFiles(paths []string) error {
	key, err := v.encryptionKey()
	if err != nil {
		return err
	}
	return v.convertFiles(paths, v.c.String("output"), func(text []byte) ([]byte, error) {
		if vault.IsEncrypted(text) {
			return nil, errors.New("it is encrypted already: pgrun vault rekey changes its password")
		}
		return key.Encrypt(text)
	})
}

var errNotEncrypted = errors.New("it is not encrypted: it does not begin with $ANSIBLE_VAULT")

func (v vaultCall) decryptText(text []byte) ([]byte, error) {
	if !vault.IsEncrypted(text) {
		return nil, errNotEncrypted
	}
	return v.keys.Decrypt(text)
}

func (v vaultCall) decryptFiles(paths []string) error {
	return v.convertFiles(paths, v.c.String("output"), v.decryptText)
}

func (v vaultCall) viewFiles(paths []string) error {
	return v.convertFiles(paths, stream, v.decryptText)
}

func (v vaultCall) rekeyFiles(paths []string) error {
	key, err := v.newKey()
	if err != nil {
		return err
	}
	return v.convertFiles(paths, "", func(text []byte) ([]byte, error) {
		plain, err := v.decryptText(text)
		if err != nil {
			return nil, err
		}
		return key.Encrypt(plain)
	})
}

// newKey returns the password that rekey encrypts with.
func (v vaultCall) newKey() (*vault.Key, error) {
	id, file := v.c.String("new-vault-id"), v.c.String("new-vault-password-file")
	switch {
	case id != "" && file != "":
		return nil, errors.New("--new-vault-id and --new-vault-password-file both name the new password: give one")
	case id == "" && file == "" && v.c.IsSet("encrypt-vault-id"):
		return v.encryptionKey()
	}
	key := keyOf(v.c, ansiblecfg.Setting{Value: cmp.Or(id, file, prompt)}, true)
	if wanted := v.c.String("encrypt-vault-id"); wanted != "" && wanted != key.Label {
		return nil, fmt.Errorf("the new password has the vault id %s, which differs from --encrypt-vault-id: "+
			"use --new-vault-id %s@FILE", key.Label, wanted)
	}
	return key, nil
}

// encryptStrings prints values as YAML, indented as ansible-vault does.
func (v vaultCall) encryptStrings(texts []string) error {
	key, err := v.encryptionKey()
	if err != nil {
		return err
	}
	values, err := v.namedValues(texts)
	if err != nil {
		return err
	}
	var out strings.Builder
	for _, value := range values {
		if len(value.text) == 0 {
			return errors.New("the string to encrypt is empty")
		}
		encrypted, err := key.Encrypt(value.text)
		if err != nil {
			return err
		}
		if value.name != "" {
			out.WriteString(value.name + ": ")
		}
		out.WriteString("!vault |\n")
		for line := range strings.Lines(string(encrypted)) {
			out.WriteString("          " + line)
		}
	}
	return v.writeOutput(cmp.Or(v.c.String("output"), stream), []byte(out.String()))
}

// maxVaultString limits the input of encrypt_string, so that its output fits into a YAML file.
const maxVaultString = 512 << 10

type namedValue struct {
	name string
	text []byte
}

// namedValues returns the values to encrypt: first the one from stdin, if any, and then the arguments.
func (v vaultCall) namedValues(args []string) ([]namedValue, error) {
	var values []namedValue
	names := v.c.StringSlice("name")
	texts := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == stream })
	if len(texts) == 0 || len(texts) < len(args) || v.c.IsSet("stdin-name") {
		text, err := v.readInput(stream, maxVaultString)
		if err != nil {
			return nil, err
		}
		name := v.c.String("stdin-name")
		if name == "" && len(texts) == 0 && len(names) > 0 {
			name, names = names[0], names[1:]
		}
		values = append(values, namedValue{name, inputfile.Decode(text)})
	}
	if len(names) > len(texts) {
		return nil, errors.New("there are more names than strings: give one string for each --name")
	}
	names = append(names, make([]string, len(texts)-len(names))...)
	for i, text := range texts {
		values = append(values, namedValue{names[i], []byte(text)})
	}
	return values, nil
}

// stream is the file name that means stdin or stdout.
const stream = "-"

// convertFiles passes each file through the change function, and writes the result to the output path or back to the
// file. All files are converted before any is written, so a wrong password leaves them all unchanged.
func (v vaultCall) convertFiles(paths []string, output string, change func([]byte) ([]byte, error)) error {
	if len(paths) == 0 {
		paths = []string{stream}
	}
	if len(paths) > 1 && output != "" && output != stream {
		return errors.New("--output works with only one input file: name one file, or leave --output out")
	}
	limit := int64(vault.MaxFile)
	if isEncryptOnly(v.c) {
		limit = vault.MaxPlain
	}
	results := make([][]byte, len(paths))
	for i, path := range paths {
		text, err := v.readInput(path, limit)
		if err != nil {
			return err
		}
		if results[i], err = change(text); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	for i, path := range paths {
		if err := v.writeOutput(cmp.Or(output, path), results[i]); err != nil {
			return err
		}
	}
	return nil
}

func (v vaultCall) readInput(path string, limit int64) ([]byte, error) {
	file, name := os.Stdin, "the standard input"
	if path != stream {
		opened, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, inputfile.Reason(err))
		}
		defer opened.Close()
		file, name = opened, path
	} else if isInteractive() {
		fmt.Fprintln(v.stderr, "Type the text, and end it with ^D (twice, to omit the final newline).")
	}
	content, err := inputfile.ReadAll(file, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return content, nil
}

func (v vaultCall) writeOutput(path string, content []byte) error {
	if path == stream || path == "/dev/stdout" {
		_, err := v.stdout.Write(content)
		return err
	}
	if err := replaceFile(path, content); err != nil {
		return fmt.Errorf("%s was not written: %w", path, inputfile.Reason(err))
	}
	return nil
}

// replaceFile replaces a file's content atomically. The file keeps its mode and owner, and symlinks to it stay intact.
// A new file is readable only by its owner.
func replaceFile(path string, content []byte) error {
	before, _ := os.Stat(path) // nil for a new file
	if before != nil && !before.Mode().IsRegular() {
		return os.WriteFile(path, content, 0o600) // a pipe or a device
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return atomicfile.Write(path, content, before)
}
