package lab

import (
	"context"
	"net"
	"time"
)

// Delay starts a TCP proxy to target that adds latency in each direction, and returns the proxy's address. The proxy
// stops when ctx ends. tc netem could add the latency, but not every kernel has it.
func Delay(ctx context.Context, target string, oneWay time.Duration) (*net.TCPAddr, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return // closed: ctx ended
			}
			go proxyConn(ctx, near, target, oneWay)
		}
	}()
	return listener.Addr().(*net.TCPAddr), nil
}

func proxyConn(ctx context.Context, near net.Conn, target string, oneWay time.Duration) {
	defer near.Close()
	time.Sleep(2 * oneWay) // the TCP handshake also takes a round trip
	far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	stop := context.AfterFunc(ctx, func() { near.Close(); far.Close() })
	defer stop()
	back := make(chan struct{})
	go func() { defer close(back); copyDelayed(near, far, oneWay) }()
	copyDelayed(far, near, oneWay)
	<-back
}

type delayedChunk struct {
	due  time.Time
	data []byte
}

// copyDelayed copies data with a delay. Data in flight does not block later reads.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	queue := make(chan delayedChunk, 4096)
	go func() {
		defer close(queue)
		for {
			buffer := make([]byte, 32<<10)
			n, err := from.Read(buffer)
			if n > 0 {
				queue <- delayedChunk{time.Now().Add(delay), buffer[:n]}
			}
			if err != nil {
				return
			}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due)) // simulated latency
		if _, err := to.Write(p.data); err != nil {
			_ = from.Close() // stops the reading goroutine
			for range queue {
			}
			return
		}
	}
	if c, ok := to.(interface{ CloseWrite() error }); ok {
		_ = c.CloseWrite() // fails only if it is already closed
	}
}
