package ssh

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	skeema "github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// hostKeys checks host keys against known_hosts files. The files are read once,
// and again after another process has added to them.
type hostKeys struct {
	files     []string // new keys are added to the first
	acceptNew bool     // store the keys of unknown hosts
	warn      func(format string, args ...any)

	lockTimeout time.Duration // for locking files[0]

	accepting sync.Mutex // held while a key is added; taken before mu
	lockErr   error      // set once locking files[0] has failed, so that other hosts fail without waiting

	mu       sync.Mutex
	db       *skeema.HostKeyDB
	err      error
	origin   func(file string) string // maps a file name in db's errors to the original file
	accepted map[string]ssh.PublicKey // keys accepted in this run, by host:port
	stamp    stamp                    // of files[0]
}

// load reads the known_hosts files on first use. The caller must hold the lock.
func (h *hostKeys) load() (*skeema.HostKeyDB, error) {
	if h.db != nil || h.err != nil {
		return h.db, h.err
	}
	h.stamp = stampOf(h.files[0])
	h.db, h.origin, h.err = readKnownHosts(h.files, h.warn)
	return h.db, h.err
}

// keyAlgorithms returns the host key algorithms to request. Algorithms of known keys come first, so that the server
// presents a key that can be compared. Certificates are requested only if a CA is known.
func (h *hostKeys) keyAlgorithms(name string) ([]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	db, err := h.load()
	if err != nil {
		return nil, err
	}
	supported := ssh.SupportedAlgorithms().HostKeys
	var list []string
	add := func(algorithm string) {
		if slices.Contains(supported, algorithm) && !slices.Contains(list, algorithm) {
			list = append(list, algorithm)
		}
	}
	for _, a := range db.HostKeyAlgorithms(name) {
		add(a)
	}
	for _, a := range []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521,
		ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256} { // OpenSSH's order
		add(a)
	}
	return list, nil
}

// checkKey returns nil if the key belongs to the host. The handshake calls it.
func (h *hostKeys) checkKey(t *openssh.Target, remote net.Addr, key ssh.PublicKey) error {
	err := h.compareKey(t, remote, key)
	if skeema.IsHostUnknown(err) && h.acceptNew {
		return h.acceptKey(t, remote, key)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.explainError(t, key, err)
}

// compareKey checks a host key against the cached known_hosts entries, and returns the lookup error unchanged.
func (h *hostKeys) compareKey(t *openssh.Target, remote net.Addr, key ssh.PublicKey) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	db, err := h.load()
	if err != nil {
		return err
	}
	if known, ok := h.accepted[t.KeyName]; ok && bytes.Equal(known.Marshal(), key.Marshal()) {
		return nil
	}
	return db.HostKeyCallback()(t.KeyName, parsableAddr(remote), key)
}

// parsableAddr returns an address that the known_hosts database can parse. A connection through a jump host has no TCP
// address, so it gets a placeholder.
func parsableAddr(remote net.Addr) net.Addr {
	if tcp, ok := remote.(*net.TCPAddr); ok {
		return tcp
	}
	return &net.TCPAddr{IP: net.IPv4zero, Port: 22}
}

// publicKeyFile returns where sshd keeps a host key of this type by default. A host has one of each type.
func publicKeyFile(key ssh.PublicKey) string {
	if certificate, ok := key.(*ssh.Certificate); ok {
		key = certificate.Key
	}
	kind, _, _ := strings.Cut(strings.TrimPrefix(key.Type(), "ssh-"), "-") // ssh-ed25519, ssh-rsa, ecdsa-sha2-nistp256
	return "/etc/ssh/ssh_host_" + kind + "_key.pub"
}

// explainError turns a known_hosts lookup error into a message with advice for the operator.
func (h *hostKeys) explainError(t *openssh.Target, key ssh.PublicKey, err error) error {
	var keyError *knownhosts.KeyError
	var revoked *knownhosts.RevokedError
	var typed *advice.Problem
	switch {
	case err == nil:
		return nil
	case errors.As(err, &typed):
		return typed
	case errors.As(err, &revoked):
		return unreachableError("find out why the host still uses a revoked key, and replace the key",
			"%s presents a revoked host key: %s (%s:%d)", t.KeyName, formatFingerprint(key), h.origin(revoked.Revoked.Filename),
			revoked.Revoked.Line)
	case errors.As(err, &keyError) && len(keyError.Want) > 0:
		var known []string
		for _, want := range keyError.Want {
			known = append(known, fmt.Sprintf("%s (%s:%d)", formatFingerprint(want.Key), h.origin(want.Filename), want.Line))
		}
		return unreachableError(
			fmt.Sprintf("somebody may be intercepting the connection. If the host was reinstalled, check the fingerprint on "+
				"the host itself (ssh-keygen -lf %s), then remove the old key here: ssh-keygen -R '%s' -f %s",
				publicKeyFile(key), skeema.Normalize(t.KeyName), h.origin(keyError.Want[0].Filename)),
			"the host key of %s has changed: it presents %s, but the known key is %s", t.KeyName, formatFingerprint(key),
			strings.Join(known, ", "))
	case errors.As(err, &keyError):
		host, port, _ := net.SplitHostPort(t.KeyName)
		return unreachableError(
			fmt.Sprintf("compare the fingerprint with the host's own (ssh-keygen -lf %s), then run again with "+
				"--accept-new-host-keys, or add the key: ssh-keyscan -p %s %s >> %s", publicKeyFile(key), port, host, h.files[0]),
			"the host key of %s is not known: it presents %s", t.KeyName, formatFingerprint(key))
	}
	return unreachableError("", "the host key of %s cannot be checked: %w", t.KeyName, err)
}

func formatFingerprint(key ssh.PublicKey) string {
	if c, ok := key.(*ssh.Certificate); ok {
		return "certificate of " + ssh.FingerprintSHA256(c.Key) + " by " + ssh.FingerprintSHA256(c.SignatureKey)
	}
	return key.Type() + " " + ssh.FingerprintSHA256(key)
}
