package ssh

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// keyOffer holds the keys to try for one login, in order, and the keys that had to be skipped.
type keyOffer struct {
	signers []ssh.Signer
	names   []string // of the signers
	skipped []string // skipped keys, with the reason
	seen    map[string]bool
	accepts []string // methods that the server accepts, once known
}

func (o *keyOffer) add(name string, signers ...ssh.Signer) {
	for _, s := range signers {
		id := string(s.PublicKey().Marshal())
		if o.seen[id] {
			continue
		}
		o.seen[id] = true
		if s = withoutSHA1(s); s == nil {
			o.skipped = append(o.skipped, name+" signs with SHA-1 only")
			continue
		}
		o.signers = append(o.signers, s)
		o.names = append(o.names, fmt.Sprintf("%s (%s)", name, ssh.FingerprintSHA256(s.PublicKey())))
	}
}

// collectKeys collects the keys for a login: first the keys named in the inventory or on the command line, then the
// agent's keys, then the configured or default files. The order matters, because a server gives up after six tries.
func (d *Dialer) collectKeys(t *openssh.Target) (*keyOffer, error) {
	o := &keyOffer{seen: map[string]bool{}}
	held := d.agents.loadSigners(t.Keys.Agent)
	for _, key := range t.Keys.Named {
		if err := d.offerFile(o, key.File, held, true); err != nil {
			return nil, err
		}
	}
	switch {
	case !t.Keys.Only:
		o.add("the agent's", held...)
	case len(t.Keys.Named) > 0:
		return o, nil
	}
	for _, path := range t.Keys.Configured {
		if err := d.offerFile(o, path, held, false); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// offerFile adds a key file to the keys to try. If the file is encrypted, it uses the agent's copy of the key.
func (d *Dialer) offerFile(o *keyOffer, path string, held []ssh.Signer, named bool) error {
	id := d.identities.load(path)
	switch {
	case errors.Is(id.err, fs.ErrNotExist) && !named:
		return nil
	case id.err != nil && named:
		return unreachableError("set ansible_ssh_private_key_file or --private-key to a readable private key", "%w", id.err)
	case id.err != nil:
		o.skipped = append(o.skipped, id.err.Error())
	case !id.encrypted:
		o.add(path, id.signers...)
	default:
		if id.public != nil {
			for _, s := range held {
				if sameKey(s.PublicKey(), id.public) {
					o.add(path, s)
					return nil
				}
			}
		}
		o.skipped = append(o.skipped, path+" needs a passphrase, but the agent does not hold it (ssh-add "+path+")")
	}
	return nil
}

// sameKey compares two keys. A certificate counts as the key that it certifies.
func sameKey(a, b ssh.PublicKey) bool {
	if c, ok := a.(*ssh.Certificate); ok {
		a = c.Key
	}
	return string(a.Marshal()) == string(b.Marshal())
}

// authMethods returns the authentication methods of a login: the keys and then the
// password, each once.
func (o *keyOffer) authMethods(t *openssh.Target) []ssh.AuthMethod {
	var list []ssh.AuthMethod
	if len(o.signers) > 0 {
		list = append(list, ssh.PublicKeys(o.signers...))
	}
	if t.Password.IsSet() {
		list = append(list, ssh.Password(t.Password.Reveal()), ssh.KeyboardInteractive(o.passwordChallenge(t)))
	}
	return list
}

// passwordChallenge answers a single non-echoed question with the password, and refuses all others.
func (o *keyOffer) passwordChallenge(t *openssh.Target) ssh.KeyboardInteractiveChallenge {
	asked := false
	return func(_, _ string, questions []string, echos []bool) ([]string, error) {
		if len(questions) == 0 {
			return nil, nil
		}
		if asked || len(questions) != 1 || echos[0] {
			return nil, errors.New("the server asks for more than a password")
		}
		asked = true
		return []string{t.Password.Reveal()}, nil
	}
}

// refusedError returns the error for a failed login.
func (o *keyOffer) refusedError(t *openssh.Target, cause error) *advice.Problem {
	tried := append([]string(nil), o.names...)
	if t.Password.IsSet() {
		tried = append(tried, "the password")
	}
	text := "no key was available"
	if len(tried) > 0 {
		text = "tried " + strings.Join(tried, ", ")
	}
	if len(o.skipped) > 0 {
		text += "; skipped: " + strings.Join(o.skipped, "; ")
	}
	if len(o.accepts) > 0 {
		text += "; the server accepts " + toPrintable(strings.Join(o.accepts, ", "))
	}
	hint := fmt.Sprintf("check that %s may log in there with one of these keys; "+
		"ansible_user, ansible_ssh_private_key_file, -u and --private-key change what is tried", t.User)
	if len(o.skipped) > 0 && len(o.signers) == 0 {
		hint = "load the key into the agent with ssh-add, and make sure that SSH_AUTH_SOCK is set"
	}
	if len(o.signers) > 5 {
		hint = "a server gives up after six keys; name the right key with --private-key or IdentityFile, " +
			"and set IdentitiesOnly yes"
	}
	return unreachableError(hint, "%s: %w: %s", t, loginError(cause), text)
}

// loginError returns the cause without the prefixes that x/crypto/ssh adds.
func loginError(cause error) error {
	text := toPrintable(cause.Error())
	if strings.Contains(text, "unable to authenticate") {
		return errors.New("the login was refused")
	}
	return fmt.Errorf("the login was refused: %s", strings.TrimPrefix(text, "ssh: handshake failed: "))
}
