package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
	"golang.org/x/crypto/ssh"
)

type openSSHKeypair struct {
	files.Ownership
	Path       module.Path `param:"path,required"`
	State      string      `param:"state" choices:"present,absent"`
	Type       string      `param:"type" choices:"rsa,ecdsa,ed25519"`
	Size       int         `param:"size"`
	Comment    *string     `param:"comment"`
	Passphrase string      `param:"passphrase"`
	Force      bool        `param:"force"`
	Regenerate string      `param:"regenerate" choices:"never,fail,partial_idempotence,full_idempotence,always"`
	Format     string      `param:"private_key_format" choices:"auto,ssh"`
	Backend    string      `param:"backend" choices:"auto,cryptography,opensshbin"` // see keyPair: neither is used
}

type keypairResult struct {
	module.Result
	Size        int    `json:"size"`
	Type        string `json:"type"`
	Filename    string `json:"filename"`
	Fingerprint string `json:"fingerprint"`
	PublicKey   string `json:"public_key"`
	Comment     string `json:"comment"`
}

func newOpenSSHKeypair() module.Module { return &openSSHKeypair{Type: "rsa"} }

func (m *openSSHKeypair) keyBits() int {
	switch m.Type {
	case "rsa":
		return cmp.Or(m.Size, 4096)
	case "ecdsa":
		return cmp.Or(m.Size, 256)
	}
	return 256
}

func (m *openSSHKeypair) Validate() error {
	switch bits := m.keyBits(); {
	case m.Type == "rsa" && (bits < 1024 || bits > 16384):
		return fmt.Errorf("size: must be from 1024 to 16384 for rsa, not %d", bits)
	case m.Type == "ecdsa" && bits != 256 && bits != 384 && bits != 521:
		return fmt.Errorf("size: must be 256, 384 or 521 for ecdsa, not %d", bits)
	case m.Comment != nil && strings.Contains(*m.Comment, "\n"):
		return errors.New("comment: must not contain more than one line")
	}
	return nil
}

func (m *openSSHKeypair) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	if m.Passphrase != "" {
		c.Hide(m.Passphrase)
	}
	r := &keypairResult{Size: m.keyBits(), Type: m.Type, Filename: string(m.Path)}
	file := c.AbsolutePath(ctx, m.Path)
	private, err := modules.ReadText(ctx, c.Host, file)
	if err != nil {
		return nil, err
	}
	if m.State == absent {
		return r, removeKeyFiles(ctx, c, &r.Result, file, file+".pub")
	}
	key, err := m.findUsableKey(private)
	switch {
	case err != nil:
	case key != nil:
		err = m.ensurePublicKey(ctx, c, r, file+".pub", key)
	default:
		err = c.Make(ctx, &r.Result, &modules.Change{
			Summary: "new SSH key " + file,
			Apply:   func(ctx context.Context, _ modules.Host) error { return m.generateKey(ctx, c, r, file, private == "") },
		})
	}
	if err != nil {
		return nil, err
	}
	if err := files.SetOwnership(ctx, c, &r.Result, file, m.Ownership); err != nil {
		return nil, err
	}
	return r, files.SetOwnership(ctx, c, &r.Result, file+".pub", m.Ownership)
}

// removeKeyFiles does not use modules.File, whose diff would show the key.
func removeKeyFiles(ctx context.Context, c *module.Call, r *module.Result, names ...string) error {
	for _, name := range names {
		stat, err := modules.Lookup(ctx, c.Host, name)
		if stat != nil {
			remove := func(ctx context.Context, h modules.Host) error { return h.Remove(ctx, name) }
			err = c.Make(ctx, r, &modules.Change{Summary: name + ": present", Apply: remove})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findUsableKey returns the public half of the existing key, or nil if a new key must be generated.
func (m *openSSHKeypair) findUsableKey(private string) (ssh.PublicKey, error) {
	if private == "" || m.Force || m.Regenerate == "always" {
		return nil, nil
	}
	signer, err := ssh.ParsePrivateKey([]byte(private))
	if m.Passphrase != "" {
		signer, err = ssh.ParsePrivateKeyWithPassphrase([]byte(private), []byte(m.Passphrase))
	}
	if err != nil {
		if m.Regenerate == "full_idempotence" {
			return nil, nil
		}
		return nil, modules.Hint(fmt.Errorf("cannot read the key %s: %w", m.Path, err),
			"check the passphrase, or set regenerate: full_idempotence to replace the key")
	}
	switch bits, kind := describeKey(signer.PublicKey()); {
	case bits == m.keyBits() && strings.EqualFold(kind, m.Type), m.Regenerate == "never":
		return signer.PublicKey(), nil
	case m.Regenerate == "fail":
		return nil, fmt.Errorf("%s is an %s key of %d bits: set force: true to replace it", m.Path, kind, bits)
	}
	return nil, nil
}

func (m *openSSHKeypair) generateKey(ctx context.Context, c *module.Call, r *keypairResult, file string,
	isNew bool) error {
	generator := keyPair{KeyType: m.Type, KeyBits: m.keyBits(), Passphrase: m.Passphrase}
	private, public, err := generator.newEncodedKey(*cmp.Or(m.Comment, new("")))
	if err != nil {
		return fmt.Errorf("cannot generate an SSH key: %w", err)
	}
	var ownership files.Ownership // a replaced key keeps its owner and mode
	if isNew {
		ownership.Mode = "0600"
	}
	if err := files.WriteSecret(ctx, c, &module.Result{}, file, private, ownership); err != nil {
		return err
	}
	r.setPublicKey(public)
	return files.Write(ctx, c, &module.Result{}, file+".pub", []byte(public), files.Ownership{})
}

func (m *openSSHKeypair) ensurePublicKey(ctx context.Context, c *module.Call, r *keypairResult, file string,
	key ssh.PublicKey) error {
	public, err := modules.ReadText(ctx, c.Host, file)
	if err != nil {
		return err
	}
	r.setPublicKey(public)
	if r.Fingerprint == ssh.FingerprintSHA256(key) && (m.Comment == nil || strings.TrimSpace(*m.Comment) == r.Comment) {
		return nil
	}
	public = strings.TrimSpace(formatPublicKey(key)+" "+*cmp.Or(m.Comment, new(""))) + "\n"
	r.setPublicKey(public)
	return files.Write(ctx, c, &r.Result, file, []byte(public), files.Ownership{})
}

// setPublicKey describes a key in the result. It ignores a line that is not a key.
func (r *keypairResult) setPublicKey(line string) {
	if key, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err == nil {
		r.Fingerprint, r.PublicKey, r.Comment = ssh.FingerprintSHA256(key), formatPublicKey(key), comment
	}
}

func formatPublicKey(key ssh.PublicKey) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}
