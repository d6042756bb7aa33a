// Package pgtls verifies the certificate that a running PostgreSQL presents, without a login.
package pgtls

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// Scheme begins the URL of a modules.Request that only makes the handshake. HOST:PORT follows.
const Scheme = "postgres-tls://"

// ErrOff is the error for a server that does not offer TLS.
var ErrOff = errors.New("the server does not offer TLS")

// sslRequest is the protocol's message SSLRequest.
const sslRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"

// Handshake verifies a server as sslmode=verify-full does.
func Handshake(ctx context.Context, address string, config *tls.Config) error {
	if config == nil {
		return errors.New("the request names no CA")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := io.WriteString(conn, sslRequest); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return err
	}
	if answer[0] == 'N' {
		return ErrOff
	}
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the dial has accepted the address
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return err
	}
	return secure.Close()
}
