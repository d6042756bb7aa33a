package system

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"fmt"
	"path"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

// keyPair holds the parameters of a user's SSH key. The key is generated in-process, because ssh-keygen would expose
// the passphrase on its command line and would follow the user's symlinks as root.
type keyPair struct {
	Generate   bool        `param:"generate_ssh_key"`
	KeyType    string      `param:"ssh_key_type" choices:"rsa,ed25519,ecdsa"`
	KeyBits    int         `param:"ssh_key_bits"`
	KeyFile    module.Path `param:"ssh_key_file"`
	KeyComment *string     `param:"ssh_key_comment"`
	Passphrase string      `param:"ssh_key_passphrase"`
}

type keyResult struct {
	File        string `json:"ssh_key_file"`
	PublicKey   string `json:"ssh_public_key"`
	Fingerprint string `json:"ssh_fingerprint"`
}

func (k *keyPair) ensureKey(ctx context.Context, c *module.Call, r *userResult, force bool) error {
	file := resolveAgainst(r.Home, cmp.Or(string(k.KeyFile), ".ssh/id_"+k.KeyType))
	private, err := modules.Lookup(ctx, c.Host, file)
	if err != nil {
		return err
	}
	public, err := modules.ReadText(ctx, c.Host, file+".pub")
	if err != nil {
		return err
	}
	if force || private == nil && public == "" {
		apply := func(ctx context.Context, h modules.Host) (err error) {
			public, err = k.writeKeyFiles(ctx, h, file, r.accountResult)
			return err
		}
		if err := c.Make(ctx, &r.Result, &modules.Change{Summary: "new SSH key " + file, Apply: apply}); err != nil {
			return err
		}
	}
	r.keyResult = &keyResult{file, strings.TrimSpace(public), keyFingerprint(public)}
	return nil
}

// writeKeyFiles writes the private and public key files, and returns the public key.
func (k *keyPair) writeKeyFiles(ctx context.Context, h modules.Host, file string, owner *accountResult) (string,
	error) {
	hostname, err := modules.ReadText(ctx, h, "/proc/sys/kernel/hostname")
	if err != nil {
		return "", err
	}
	private, public, err := k.newEncodedKey(*cmp.Or(k.KeyComment,
		new("ansible-generated on "+strings.TrimSpace(hostname))))
	if err != nil {
		return "", fmt.Errorf("cannot generate an SSH key: %w", err)
	}
	dir, err := modules.Lookup(ctx, h, path.Dir(file))
	if err != nil {
		return "", err
	}
	if dir == nil {
		if err := h.MakeDir(ctx, path.Dir(file), ownedBy(owner.UID, owner.GID, 0o700)); err != nil {
			return "", err
		}
	}
	content := modules.Content{Path: file, Data: private, Attributes: ownedBy(owner.UID, owner.GID, 0o600)}
	if err := h.WriteFile(ctx, content); err != nil {
		return "", err
	}
	content.Path, content.Data, content.Mode = file+".pub", []byte(public), 0o644
	return public, h.WriteFile(ctx, content)
}

func (k *keyPair) newEncodedKey(comment string) (private []byte, public string, err error) {
	key, err := k.newKey()
	if err != nil {
		return nil, "", err
	}
	var block *pem.Block
	if k.Passphrase == "" {
		block, err = ssh.MarshalPrivateKey(key, comment)
	} else {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(key, comment, []byte(k.Passphrase))
	}
	if err != nil {
		return nil, "", err
	}
	half, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return nil, "", err
	}
	public = formatPublicKey(half) + " " + comment + "\n"
	return pem.EncodeToMemory(block), public, nil
}

// newKey generates a key. The default sizes are the same as ssh-keygen's.
func (k *keyPair) newKey() (crypto.Signer, error) {
	switch k.KeyType {
	case "rsa":
		return rsa.GenerateKey(rand.Reader, cmp.Or(k.KeyBits, 3072))
	case "ed25519":
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	}
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		if curve.Params().BitSize == cmp.Or(k.KeyBits, 256) {
			return ecdsa.GenerateKey(curve, rand.Reader)
		}
	}
	return nil, fmt.Errorf("ssh_key_bits must be 256, 384 or 521 for ecdsa, not %d", k.KeyBits)
}

// keyFingerprint returns the line that ssh-keygen -l prints, or "" if the input is not a key.
func keyFingerprint(public string) string {
	key, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(public))
	if err != nil {
		return ""
	}
	bits, kind := describeKey(key)
	return fmt.Sprintf("%d %s %s (%s)", bits, ssh.FingerprintSHA256(key), cmp.Or(comment, "no comment"), kind)
}

func describeKey(key ssh.PublicKey) (bits int, kind string) {
	bits, kind = 256, strings.ToUpper(strings.TrimPrefix(key.Type(), "ssh-"))
	if plain, ok := key.(ssh.CryptoPublicKey); ok {
		switch inner := plain.CryptoPublicKey().(type) {
		case *rsa.PublicKey:
			bits, kind = inner.N.BitLen(), "RSA"
		case *ecdsa.PublicKey:
			bits, kind = inner.Params().BitSize, "ECDSA"
		}
	}
	return bits, kind
}
