// Package clonesource holds the helper commands of clone.yml.
//
// Two of them are the ends of a tunnel through the controller. On a host of the source cluster, Serve answers the read
// requests of the S3 protocol with `pgbackrest repo-ls` and `repo-get`; it has no code that writes. On a host of the
// clone, Connect offers that to the local pgBackRest as a bucket. So every kind of repository looks the same to the
// clone, and its credentials stay where they are. Between the ends runs HTTP/2, which carries many requests at once.
package clonesource

import (
	"io"
	"net"
	"net/http"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command { return []helper.Command{Serve(), Connect(), NewIdentifier()} }

// greeting is what Serve reports to Connect.
type greeting struct {
	Repositories []int `json:"repositories"`
	// CipherPass stands in for the repositories' password during this tunnel; "" if they are not encrypted.
	CipherPass string `json:"cipher_pass"`
}

// connectStreams turns standard streams into a connection. The channel is closed when either side has ended it.
func connectStreams(std helper.Stdio) (net.Conn, <-chan struct{}) {
	inner, outer := net.Pipe()
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(outer, std.In)
		_ = outer.Close()
	}()
	go func() {
		defer close(ended)
		_, _ = io.Copy(std.Out, outer)
		_ = outer.Close()
	}()
	return inner, ended
}

func tunnelProtocols() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true) // SSH encrypts it
	return &p
}

// keepAlive ends a tunnel whose controller has vanished without closing its connections.
func keepAlive() *http.HTTP2Config {
	return &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 2 * time.Minute}
}

// singleListener accepts one connection, and fails when that has ended.
type singleListener struct {
	conn     net.Conn
	ended    <-chan struct{}
	accepted bool
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.ended
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error   { return l.conn.Close() }
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }
