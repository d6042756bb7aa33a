package ssh

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/pgrun/pgrun/internal/run/openssh"
)

const maxKeySize = 256 << 10

// identity is a private key file, with the certificate beside it.
type identity struct {
	path      string
	signers   []ssh.Signer  // the certificate first
	encrypted bool          // needs a passphrase
	public    ssh.PublicKey // of an encrypted key, if it can be read
	err       error
}

// identities reads each key file once per run.
type identities struct {
	mu    sync.Mutex
	files map[string]*identity
	warn  func(format string, args ...any)
}

func (i *identities) load(path string) *identity {
	i.mu.Lock()
	defer i.mu.Unlock()
	if known, ok := i.files[path]; ok {
		return known
	}
	loaded := i.readKeyFile(path)
	if i.files == nil {
		i.files = map[string]*identity{}
	}
	i.files[path] = loaded
	return loaded
}

func (i *identities) readKeyFile(path string) *identity {
	id := &identity{path: path}
	text, err := openssh.ReadText(path, maxKeySize)
	if err != nil {
		id.err = fmt.Errorf("private key: %w", err)
		return id
	}
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o077 != 0 {
		i.warn("private key %s can be read by others (mode %04o): chmod 600 %s", path, info.Mode().Perm(), path)
	}
	signer, err := ssh.ParsePrivateKey(text)
	var missing *ssh.PassphraseMissingError
	switch {
	case errors.As(err, &missing):
		id.encrypted, id.public = true, missing.PublicKey
		if id.public == nil {
			id.public = publicBeside(path)
		}
		return id
	case err != nil:
		id.err = fmt.Errorf("private key %s: %w", path, err)
		return id
	}
	id.signers = []ssh.Signer{signer}
	if certified := i.certSigner(path, signer); certified != nil {
		id.signers = []ssh.Signer{certified, signer}
	}
	return id
}

// certSigner returns a signer that uses the certificate in <path>-cert.pub, or nil if there is no usable one.
func (i *identities) certSigner(path string, signer ssh.Signer) ssh.Signer {
	text, err := openssh.ReadText(path+"-cert.pub", maxKeySize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		var public ssh.PublicKey
		if public, _, _, _, err = ssh.ParseAuthorizedKey(text); err == nil {
			certificate, ok := public.(*ssh.Certificate)
			if !ok {
				err = errors.New("not a certificate")
			} else if signer, err = ssh.NewCertSigner(certificate, signer); err == nil {
				return signer
			}
		}
	}
	i.warn("certificate %s-cert.pub ignored: %v", path, err)
	return nil
}

func publicBeside(path string) ssh.PublicKey {
	text, err := openssh.ReadText(path+".pub", maxKeySize)
	if err != nil {
		return nil
	}
	public, _, _, _, err := ssh.ParseAuthorizedKey(text)
	if err != nil {
		return nil
	}
	return public
}

const agentTimeout = 5 * time.Second

// agents queries each SSH agent for its keys once per run.
type agents struct {
	mu   sync.Mutex
	keys map[string][]ssh.Signer
	open []net.Conn
	warn func(format string, args ...any)
}

// loadSigners returns the agent's keys, or none if the agent does not respond.
func (a *agents) loadSigners(socket string) []ssh.Signer {
	if socket == "" {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if known, ok := a.keys[socket]; ok {
		return known
	}
	if a.keys == nil {
		a.keys = map[string][]ssh.Signer{}
	}
	signers, err := a.queryAgent(socket)
	if err != nil {
		a.warn("ssh agent ignored: %v", err)
	}
	a.keys[socket] = signers
	return signers
}

func (a *agents) queryAgent(socket string) ([]ssh.Signer, error) {
	conn, err := net.DialTimeout("unix", socket, agentTimeout)
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(agentTimeout)); err != nil {
		conn.Close()
		return nil, err
	}
	signers, err := agent.NewClient(conn).Signers()
	if err != nil {
		conn.Close()
		return nil, err
	}
	a.open = append(a.open, conn)
	return signers, conn.SetDeadline(time.Time{}) // a signature may wait for a touch or a confirmation
}

func (a *agents) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, conn := range a.open {
		conn.Close()
	}
	a.open, a.keys = nil, nil
}
