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

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// login is the state of one handshake. How far the handshake got determines the explanation of an error.
type login struct {
	target   *openssh.Target
	offer    *keyOffer
	keyError atomic.Pointer[error] // of the host key check
	keySeen  atomic.Bool
}

type outcome struct {
	client *ssh.Client
	err    error
}

// runHandshake exchanges keys and logs in, with a timeout.
func (d *Dialer) runHandshake(ctx context.Context, raw net.Conn, t *openssh.Target) (client *ssh.Client, cut bool,
	err error) {
	limit := d.limits.handshake
	if t.Command != "" { // the ProxyCommand still has to connect
		limit += cmp.Or(t.ConnectTimeout, d.limits.dial)
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stop := context.AfterFunc(limited, func() { raw.Close() })
	defer stop()
	l := &login{target: t}
	done := make(chan outcome, 1)
	// x/crypto/ssh has no timeout and can block forever, for example while an agent waits for a security key. Log in from
	// a goroutine that can be abandoned.
	go func() { done <- d.logIn(l, raw) }()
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
		return nil, false, l.timeoutError(limit)
	}
	return nil, isClosedByPeer(result.err) && !l.keySeen.Load(), l.explainError(result.err)
}

func (d *Dialer) logIn(l *login, raw net.Conn) outcome {
	var err error
	if l.offer, err = d.collectKeys(l.target); err != nil {
		return outcome{err: err}
	}
	keys := d.hostKeysFor(l.target.KnownHosts)
	ofKeys, err := keys.keyAlgorithms(l.target.KeyName)
	if err != nil {
		return outcome{err: err}
	}
	offer := l.offer
	settings := &ssh.ClientConfig{
		Config: secureAlgorithms(),
		User:   l.target.User, Auth: offer.authMethods(l.target), HostKeyAlgorithms: ofKeys,
		HostKeyCallback: func(_ string, remote net.Addr, key ssh.PublicKey) error {
			l.keySeen.Store(true)
			err := keys.checkKey(l.target, remote, key)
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

// timeoutError returns the error for a handshake that timed out.
func (l *login) timeoutError(limit time.Duration) *advice.Problem {
	if l.keySeen.Load() {
		return noConnection("possible causes: slow DNS or PAM on the host, or an SSH agent that is waiting for confirmation",
			"%s: the login timed out after %s", l.target, limit)
	}
	return noConnection("check that an SSH server listens on that port and is not overloaded",
		"%s accepted the connection but sent no SSH handshake within %s", l.target.Address(), limit)
}

// explainError turns an error from x/crypto/ssh into one that helps the operator.
func (l *login) explainError(err error) error {
	var typed *advice.Problem
	var old *ssh.AlgorithmNegotiationError
	if known := l.keyError.Load(); known != nil {
		err = *known
	}
	switch {
	case errors.As(err, &typed):
		return typed
	case errors.As(err, &old):
		return l.negotiationError(old)
	case l.keySeen.Load() && l.offer != nil && !isClosedByPeer(err):
		return l.offer.refusedError(l.target, err)
	case l.keySeen.Load():
		return unreachableError("try `ssh -v` to that host: sshd may be overloaded, or PAM may reject the account",
			"%s: the host closed the connection during the login", l.target)
	case isClosedByPeer(err):
		return noConnection(
			"sshd drops connections when too many log in at once (MaxStartups) or after failed logins from this address (PerSourcePenalties)",
			"%s closed the connection before the handshake", l.target.Address())
	}
	return noConnection("", "SSH handshake with %s failed: %w",
		l.target.Address(), errors.New(toPrintable(fmt.Sprint(err))))
}

// secureAlgorithms returns the algorithms that the library considers secure, without
// the MAC that uses SHA-1. By default the library offers insecure ones too.
func secureAlgorithms() ssh.Config {
	secure := ssh.SupportedAlgorithms()
	macs := slices.DeleteFunc(secure.MACs, func(name string) bool { return name == ssh.HMACSHA1 })
	return ssh.Config{KeyExchanges: secure.KeyExchanges, Ciphers: secure.Ciphers, MACs: macs}
}

// withoutSHA1 restricts a signer to SHA-2, or returns nil if the key supports only SHA-1. By default, x/crypto/ssh lets
// RSA keys fall back to SHA-1 for some servers.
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

// negotiationError returns the error for a server that has no algorithm in common with
// pgrun.
func (l *login) negotiationError(e *ssh.AlgorithmNegotiationError) *advice.Problem {
	offered := slices.DeleteFunc(slices.Clone(e.RequestedAlgorithms), func(name string) bool {
		return strings.HasPrefix(name, "kex-strict-") || strings.HasPrefix(name, "ext-info-") // not algorithms
	})
	return noConnection("update the SSH server, or enable an algorithm that pgrun accepts in its sshd_config "+
		"(KexAlgorithms, Ciphers, MACs, HostKeyAlgorithms)",
		"%s has no %s that pgrun accepts: it offers %s; pgrun accepts %s", l.target.Address(), kindOf(e.What),
		toPrintable(strings.Join(offered, ", ")), strings.Join(e.SupportedAlgorithms, ", "))
}

// kindOf turns x/crypto/ssh's name for a kind of algorithm into the name used in messages.
func kindOf(what string) string {
	for _, kind := range []string{"key exchange", "host key algorithm", "cipher", "MAC"} {
		if strings.Contains(what, strings.TrimSuffix(kind, " algorithm")) {
			return kind
		}
	}
	return "algorithm"
}
