package vault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// ErrNoPassword is returned by an empty Keyring.
var ErrNoPassword = errors.New("no vault password is given: add --ask-vault-pass or --vault-password-file FILE")

// Key is a password with its vault id.
type Key struct {
	Label string
	From  string // for messages: a file, or "the prompt"
	read  func() (Password, error)
}

// NewKey returns a key whose password is read when it is first needed.
func NewKey(label, from string, read func() (string, error)) *Key {
	return NewFileKey(label, from, func() (Password, error) {
		text, err := read()
		return Password{text, text}, err
	})
}

// NewFileKey is like NewKey for the result of ReadPassword.
func NewFileKey(label, from string, read func() (Password, error)) *Key {
	return &Key{Label: cmp.Or(label, DefaultLabel), From: from, read: sync.OnceValues(func() (Password, error) {
		password, err := read()
		if err != nil {
			return Password{}, fmt.Errorf("the vault password from %s cannot be read: %w", from, err)
		}
		if password.Text == "" {
			return Password{}, fmt.Errorf("the vault password from %s is empty", from)
		}
		return password, nil
	})}
}

// Password reads the password on the first call and caches the result.
func (k *Key) Password() (string, error) {
	password, err := k.read()
	return password.Text, err
}

// Encrypt encrypts plain with the key's password and vault id.
func (k *Key) Encrypt(plain []byte) ([]byte, error) {
	password, err := k.Password()
	if err != nil {
		return nil, err
	}
	return Encrypt(plain, password, k.Label)
}

// Keyring holds the vault passwords supplied by the user.
type Keyring []*Key

// Decrypt is like Open, but does not return the key.
func (r Keyring) Decrypt(text []byte) ([]byte, error) {
	plain, _, err := r.Open(text)
	return plain, err
}

// Open decrypts a vault and also returns the key that decrypted it. As in Ansible, the vault id is only a hint: keys
// with that id are tried first, then all others. The error message is identical for all vaults that fail for the same
// reason.
func (r Keyring) Open(text []byte) ([]byte, *Key, error) {
	if len(r) == 0 {
		return nil, nil, ErrNoPassword
	}
	e, err := parseEnvelope(text)
	if err != nil {
		return nil, nil, err
	}
	var tried, unread []string
	for _, key := range r.withLabelFirst(e.label) {
		password, err := key.read()
		if err != nil {
			unread = append(unread, err.Error())
			continue
		}
		for _, form := range slices.Compact([]string{password.Text, password.AsSaved}) {
			if plain, err := e.decrypt(form); !errors.Is(err, errWrongPassword) {
				return plain, NewKey(key.Label, key.From, func() (string, error) { return form, nil }), err
			}
		}
		tried = append(tried, key.From)
	}
	if len(tried) > 0 {
		unread = append(unread, wrongPasswordMessage(e.label, tried))
	}
	return nil, nil, errors.New(strings.Join(unread, "; "))
}

func (r Keyring) withLabelFirst(label string) Keyring {
	named := slices.DeleteFunc(slices.Clone(r), func(k *Key) bool { return k.Label != label })
	return append(named, slices.DeleteFunc(slices.Clone(r), func(k *Key) bool { return k.Label == label })...)
}

func wrongPasswordMessage(label string, tried []string) string {
	advice := "give the right password with --ask-vault-pass or --vault-password-file FILE"
	if label != DefaultLabel {
		advice = fmt.Sprintf("give the password for this vault id with --vault-id %s@FILE or %s@prompt", label, label)
	}
	return "the vault password from " + strings.Join(tried, " and from ") + " is wrong: " + advice
}
