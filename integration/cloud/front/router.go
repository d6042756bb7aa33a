package front

import (
	"io"
	"net/netip"
	"slices"
	"time"
)

type packet struct {
	due  time.Time
	data []byte
}

// Route writes each IPv4 packet from a TUN device back to it after a delay, and drops packets from or to a partitioned
// network. tc netem could add the delay, but not every kernel has it.
func (s *Server) Route(tun io.ReadWriter, delay time.Duration) error {
	queue := make(chan packet, 8192)
	defer close(queue)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due)) // simulated latency
			_, _ = tun.Write(p.data)      // a failed write is packet loss
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := tun.Read(buffer)
		if err != nil {
			return err
		}
		if s.shouldForward(buffer[:n]) {
			queue <- packet{time.Now().Add(delay), slices.Clone(buffer[:n])}
		}
	}
}

func (s *Server) shouldForward(data []byte) bool {
	if len(data) < 20 || data[0]>>4 != 4 {
		return false
	}
	from, to := netip.AddrFrom4([4]byte(data[12:16])), netip.AddrFrom4([4]byte(data[16:20]))
	return !slices.ContainsFunc(s.currentState().Cut, func(cut netip.Prefix) bool {
		return cut.Contains(from) || cut.Contains(to)
	})
}
