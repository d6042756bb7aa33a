package ssh

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/openssh"
)

// delayedListener is a host that accepts the connection at once, and then responds late.
type delayedListener struct {
	net.Listener
	delay time.Duration
}

func (l delayedListener) forwardTo(address string) {
	client, err := l.Accept()
	if err != nil {
		return
	}
	defer client.Close()
	time.Sleep(l.delay) // the slowness under test
	host, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer host.Close()
	go io.Copy(host, client)
	io.Copy(client, host)
}

func TestConnectTimeoutSparesAHostThatHasAccepted(t *testing.T) {
	const timeout = 200 * time.Millisecond
	s := newServer(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go delayedListener{listener, 3 * timeout}.forwardTo(s.address())
	d := s.dialer(func(o *Options, _ *openssh.Machine, _ *limits) {
		o.ConnectTimeout, o.AcceptNewHostKeys = timeout, true
	})
	slow := s.connection()
	slow.Port = listener.Addr().(*net.TCPAddr).Port
	client, err := d.Open(t.Context(), slow, "db1")
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
}
