package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// lockedError is the reason why data cannot be decrypted.
type lockedError struct{ reason error }

func (e *lockedError) Error() string { return "is encrypted by ansible-vault, but " + e.reason.Error() }

func (e *lockedError) Unwrap() error { return e.reason }

// findLocked returns the reason of a lockedError among the arguments of a message, or "".
func findLocked(args []any) string {
	for _, arg := range args {
		err, _ := arg.(error)
		if locked, is := errors.AsType[*lockedError](err); is {
			return locked.reason.Error()
		}
		if list, is := errors.AsType[*Error](err); is && len(list.Problems) == 1 {
			return list.Problems[0].locked
		}
	}
	return ""
}

// Vault decrypts data encrypted by ansible-vault. It is called only when such data is found.
type Vault func(encrypted []byte) ([]byte, error)

// UseVault sets the function that decrypts files and !vault values. Call it before reading anything.
func (f *Files) UseVault(v Vault) { f.vault = v }

// ReadPlain returns the content of a file of up to 512 MiB, decrypted if ansible-vault has encrypted it.
func (f *Files) ReadPlain(path string) (content []byte, vaulted bool, err error) {
	if _, err := os.Stat(path); err != nil {
		return nil, false, err // callers look for fs.ErrNotExist
	}
	if content, err = inputfile.Read(path, vault.MaxFile); err != nil {
		return nil, false, fmt.Errorf("%s: %w", path, err)
	}
	if !vault.IsEncrypted(content) {
		return content, false, nil
	}
	if content, err = f.decryptData(content); err != nil {
		return nil, true, fmt.Errorf("%s %w", path, err)
	}
	return content, true, nil
}

// Vaulted reports whether a node comes from a file that ansible-vault has encrypted.
func (f *Files) Vaulted(n *yaml.Node) bool { return f.Pos(n).isVaulted() }

func (p Pos) isVaulted() bool { return p.source != nil && p.source.vaulted }

func vaultFault(n *yaml.Node) string {
	if vault.IsEncrypted([]byte(strings.TrimSpace(n.Value))) {
		return ""
	}
	return "!vault takes an encrypted string that begins with $ANSIBLE_VAULT: make one with pgrun vault encrypt_string"
}

func (f *Files) decryptData(text []byte) ([]byte, error) {
	open := vault.Keyring{}.Decrypt
	if f != nil && f.vault != nil {
		open = f.vault
	}
	plain, err := open(text)
	if err != nil {
		return nil, &lockedError{err}
	}
	return plain, nil
}

// decodeSource replaces the bytes of a source with their text, decrypted if need be. It returns false on failure.
func (f *Files) decodeSource(s *source, p *Problems) bool {
	if vault.IsEncrypted(s.text) {
		plain, err := f.decryptData(s.text)
		if err != nil {
			p.Add(Pos{File: s.name}, "", "%v", err)
			return false
		}
		if err := inputfile.CheckSize(int64(len(plain)), inputfile.MaxSize); err != nil {
			p.Add(Pos{File: s.name}, "", tooLarge, err)
			return false
		}
		s.text, s.vaulted = plain, true
	}
	s.text = inputfile.Decode(s.text)
	return s.checkEncoding(p)
}

// fetchVault decrypts a !vault value. Like Ansible, it does not trim the result.
func (f *Files) fetchVault(n *yaml.Node) (string, error) {
	plain, err := f.decryptData([]byte(strings.TrimSpace(n.Value)))
	if err != nil {
		return "", err
	}
	if !utf8.Valid(plain) || slices.Contains(plain, 0) {
		return "", errors.New("the !vault value is not text: a secret must be UTF-8 without NUL bytes")
	}
	return string(plain), nil
}

// fetchFile returns the secret of a !file, which may be encrypted.
func (f *Files) fetchFile(pos Pos, path string) (string, error) {
	if isAbsentSecret(path) {
		return "", &absentError{path}
	}
	saved, err := vault.ReadFile(path, maxSecret)
	if err != nil {
		return "", fmt.Errorf("the file %s: %w", path, err)
	}
	if vault.IsEncrypted(saved) {
		if saved, err = f.decryptData(saved); err != nil {
			return "", fmt.Errorf("the file %s %w", path, err)
		}
	}
	if err := inputfile.CheckSize(int64(len(saved)), maxSecret); err != nil {
		return "", fmt.Errorf("the file %s: %w", path, err)
	}
	return cleanSecret(pos, "the file "+path, string(saved))
}

// isEncrypted reports whether a secret's file is encrypted. It does not read a pipe, because a pipe can be read only
// once.
func isEncrypted(path string) bool {
	if info, _ := os.Stat(path); info == nil || !info.Mode().IsRegular() {
		return false
	}
	text, _ := vault.ReadFile(path, maxSecret) // the error is reported when the secret is read
	return vault.IsEncrypted(text)
}

// dedupVaultProblems reports a missing or wrong vault password only once: it drops later problems with the same cause.
func dedupVaultProblems(list []Problem) []Problem {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(problem Problem) bool {
		again := seen[problem.locked]
		seen[problem.locked] = problem.locked != ""
		return again
	})
}

// Concealed returns a copy of a node for display, with *** for each value from an encrypted file.
func (f *Files) Concealed(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.ScalarNode && !yamlnode.IsNull(n) && f.Vaulted(n) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: redact.Hidden}
	}
	made := *n
	made.Content = slices.Clone(n.Content)
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			made.Content[i] = f.Concealed(child)
		}
	}
	return &made
}

// privateText is a value of an encrypted file.
type privateText struct {
	line int
	text string
}

var quotedText = regexp.MustCompile(`"(?:\\.|[^"\\])*"`)

// findPrivate records the values below a node of an encrypted file, so that messages can hide them. It also records
// suspicious keys, because a missing colon or missing quotes can turn a value into a key.
func (s *source) findPrivate(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.Value != "" {
		s.private = append(s.private, privateText{n.Line, n.Value})
	}
	for i, child := range n.Content {
		_, colonless := s.colonless[child]
		switch {
		case n.Kind != yaml.MappingNode || i%2 == 1:
			s.findPrivate(child)
		case colonless || !plainName.MatchString(child.Value):
			s.findPrivate(child)
			if at := strings.IndexAny(child.Value, ":= "); at >= 0 && at+1 < len(child.Value) { // name:value
				s.private = append(s.private, privateText{child.Line, child.Value[at+1:]})
			}
		}
	}
}

// hideVaultValues removes from a message the values of the vault-encrypted file that contains p.
func (p Pos) hideVaultValues(message string) string {
	// A short value could also be an ordinary word of the message, so it is hidden only if it occurs on p's line.
	if !p.isVaulted() {
		return message
	}
	var values []string
	for _, value := range p.source.private {
		if value.line == p.Line || len(value.text) >= redact.MinSecret {
			values = append(values, value.text, clipValue(value.text))
		}
	}
	message = quotedText.ReplaceAllStringFunc(message, func(quoted string) string {
		part, _ := strconv.Unquote(quoted) // on error, the loop below still hides the whole value
		part = strings.TrimSuffix(part, "…")
		if part != "" && slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, part) }) {
			return `"` + redact.Hidden + `"`
		}
		return quoted
	})
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, value := range values {
		if !strings.Contains(message, value) {
			continue
		}
		message = hideWord(message, value)
		if len(value) >= redact.MinSecret {
			message = strings.ReplaceAll(message, value, redact.Hidden)
		}
	}
	return message
}

var (
	endsInWord   = regexp.MustCompile(`\w$`)
	beginsInWord = regexp.MustCompile(`^\w`)
)

// hideWord hides a value wherever it is not part of a longer word.
func hideWord(message, value string) string {
	parts := strings.Split(message, value)
	hid := parts[0]
	for i, after := range parts[1:] {
		if value == "" || endsInWord.MatchString(parts[i]) || beginsInWord.MatchString(after) {
			hid += value + after
		} else {
			hid += redact.Hidden + after
		}
	}
	return hid
}

// VaultWith returns a Vault that has one password.
func VaultWith(password string) Vault {
	return vault.Keyring{vault.NewKey("", "the program", func() (string, error) { return password, nil })}.Decrypt
}
