package balancer

import (
	"net"
	"os"
	"testing"
	"time"
)

// wire returns one message from each sender, and then an error.
type wire struct {
	net.PacketConn
	senders []string
	end     error
}

func (*wire) SetDeadline(time.Time) error { return nil }

func (w *wire) ReadFrom([]byte) (int, net.Addr, error) {
	if len(w.senders) == 0 {
		return 0, nil, w.end
	}
	from := &net.IPAddr{IP: net.ParseIP(w.senders[0])}
	w.senders = w.senders[1:]
	return 1, from, nil
}

func TestHear(t *testing.T) {
	for _, c := range []struct {
		wire wire
		code int
	}{
		{wire{senders: []string{"10.0.0.99", "10.0.0.12"}, end: os.ErrDeadlineExceeded}, 0},
		{wire{senders: []string{"fd00:0::12"}, end: os.ErrDeadlineExceeded}, 0},
		{wire{senders: []string{"10.0.0.99"}, end: os.ErrDeadlineExceeded}, Silence},
		{wire{end: net.ErrClosed}, 2},
	} {
		senders := c.wire.senders
		code, err := awaitVRRP(&c.wire, time.Second, []string{"10.0.0.12", "fd00::12"})
		if code != c.code || (err != nil) != (code == 2) {
			t.Errorf("%q: exit %d, %v", senders, code, err)
		}
	}
}
