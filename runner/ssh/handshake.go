package ssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/ssh/openssh"
)

// login is one handshake. How far it got decides what an error means.
type login struct {
	target   *openssh.Target
	offer    *offer
	keyError atomic.Pointer[error] // of the host key check
	keySeen  atomic.Bool
}

type outcome struct {
	client *ssh.Client
	err    error
}

// handshake exchanges keys and logs in. The library has no deadline for that,
// and an agent may wait until somebody touches a security key. The login
// therefore runs in a goroutine of its own, which is abandoned when the time is
// over.
func (d *Dialer) handshake(ctx context.Context, raw net.Conn, t *openssh.Target) (client *ssh.Client, cut bool, err error) {
	limit := d.limits.handshake
	if t.Command != "" { // which has yet to connect
		limit += cmp.Or(t.ConnectTimeout, d.limits.dial)
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stop := context.AfterFunc(limited, func() { raw.Close() })
	defer stop()
	l := &login{target: t}
	done := make(chan outcome, 1)
	go func() { done <- d.login(l, raw) }()
	var result outcome
	select {
	case result = <-done:
	case <-limited.Done():
		go func() {
			if late := <-done; late.client != nil {
				late.client.Close()
			}
		}()
		result.err = limited.Err()
	}
	switch {
	case result.err == nil && stop():
		return result.client, false, nil
	case ctx.Err() != nil:
		return nil, false, context.Cause(ctx)
	case limited.Err() != nil:
		return nil, false, l.late(limit)
	}
	return nil, cutOff(result.err) && !l.keySeen.Load(), l.explain(result.err)
}

func (d *Dialer) login(l *login, raw net.Conn) outcome {
	var err error
	if l.offer, err = d.offer(l.target); err != nil {
		return outcome{err: err}
	}
	keys := d.hostKeysFor(l.target.KnownHosts)
	ofKeys, err := keys.algorithms(l.target.KeyName)
	if err != nil {
		return outcome{err: err}
	}
	offer := l.offer
	settings := &ssh.ClientConfig{
		Config: algorithms(),
		User:   l.target.User, Auth: offer.methods(l.target), HostKeyAlgorithms: ofKeys,
		HostKeyCallback: func(_ string, remote net.Addr, key ssh.PublicKey) error {
			l.keySeen.Store(true)
			err := keys.check(l.target, remote, key)
			if err != nil {
				l.keyError.Store(&err)
			}
			return err
		},
		AuthCallback: func(c *ssh.ClientAuthContext) (ssh.AuthMethod, error) {
			offer.accepts = c.AllowedMethods
			return nil, nil
		},
		BannerCallback: func(string) error { return nil },
	}
	conn, channels, requests, err := ssh.NewClientConn(raw, l.target.Address(), settings)
	if err != nil {
		return outcome{err: err}
	}
	return outcome{client: ssh.NewClient(conn, channels, requests)}
}

// late returns the error for a handshake that did not end in time.
func (l *login) late(limit time.Duration) *runner.FailureError {
	if l.keySeen.Load() {
		return noConnection("a slow DNS or PAM on the host, or an agent that waits for a confirmation, can be the cause",
			"%s: the login did not end within %s", l.target, limit)
	}
	return noConnection("check that it is an SSH server and not overloaded",
		"%s is connected but sent no SSH handshake within %s", l.target.Address(), limit)
}

// explain turns an error of the library into one that helps the operator.
func (l *login) explain(err error) error {
	var typed *runner.FailureError
	var old *ssh.AlgorithmNegotiationError
	if known := l.keyError.Load(); known != nil {
		err = *known
	}
	switch {
	case errors.As(err, &typed):
		return typed
	case errors.As(err, &old):
		return l.oldServer(old)
	case l.keySeen.Load() && l.offer != nil && !cutOff(err):
		return l.offer.refused(l.target, err)
	case l.keySeen.Load():
		return unreachable("see the host's journal (journalctl -u ssh)", "%s: the host ended the connection during the login", l.target)
	case cutOff(err):
		return noConnection(
			"sshd drops connections when too many log in at once (MaxStartups) or after failed logins from this address (PerSourcePenalties)",
			"%s ended the connection before the handshake", l.target.Address())
	}
	return noConnection("", "handshake with %s: %w", l.target.Address(), errors.New(printable(fmt.Sprint(err))))
}

// algorithms returns the algorithms that the library considers secure, without
// the MAC that uses SHA-1. By default the library offers insecure ones too.
func algorithms() ssh.Config {
	secure := ssh.SupportedAlgorithms()
	macs := slices.DeleteFunc(secure.MACs, func(name string) bool { return name == ssh.HMACSHA1 })
	return ssh.Config{KeyExchanges: secure.KeyExchanges, Ciphers: secure.Ciphers, MACs: macs}
}

// withoutSHA1 returns a signer that signs with SHA-2 only, or nil if the key
// cannot. The library would let an RSA key sign with SHA-1 for a server that
// asks for it, or that does not say what it accepts.
func withoutSHA1(signer ssh.Signer) ssh.Signer {
	kind := signer.PublicKey().Type()
	if kind != ssh.KeyAlgoRSA && kind != ssh.CertAlgoRSAv01 {
		return signer
	}
	able, ok := signer.(ssh.AlgorithmSigner)
	if !ok {
		return nil
	}
	limited, err := ssh.NewSignerWithAlgorithms(able, []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256})
	if err != nil {
		return nil
	}
	return limited
}

// oldServer returns the error for a server that has no algorithm in common with
// pgrun.
func (l *login) oldServer(e *ssh.AlgorithmNegotiationError) *runner.FailureError {
	offered := slices.DeleteFunc(slices.Clone(e.RequestedAlgorithms), func(name string) bool {
		return strings.HasPrefix(name, "kex-strict-") || strings.HasPrefix(name, "ext-info-") // not algorithms
	})
	return noConnection("update the SSH server, or allow one of these in its sshd_config "+
		"(KexAlgorithms, Ciphers, MACs, HostKeyAlgorithms)",
		"%s has no %s that pgrun accepts: it offers %s; pgrun accepts %s", l.target.Address(), kindOf(e.What),
		printable(strings.Join(offered, ", ")), strings.Join(e.SupportedAlgorithms, ", "))
}

// kindOf names the kind of algorithm from the library's description.
func kindOf(what string) string {
	for _, kind := range []string{"key exchange", "host key algorithm", "cipher", "MAC"} {
		if strings.Contains(what, strings.TrimSuffix(kind, " algorithm")) {
			return kind
		}
	}
	return "algorithm"
}
