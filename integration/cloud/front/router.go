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

// Route hands each IPv4 packet of a TUN device back to it after a delay, unless it is from or for a network that is
// cut off. The kernel could delay (tc netem), but not every machine's has that.
func (s *Server) Route(tun io.ReadWriter, delay time.Duration) error {
	road := make(chan packet, 8192)
	defer close(road)
	go func() {
		for p := range road {
			time.Sleep(time.Until(p.due)) // the distance itself
			_, _ = tun.Write(p.data)      // lost on the way, then
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := tun.Read(buffer)
		if err != nil {
			return err
		}
		if s.passes(buffer[:n]) {
			road <- packet{time.Now().Add(delay), slices.Clone(buffer[:n])}
		}
	}
}

func (s *Server) passes(data []byte) bool {
	if len(data) < 20 || data[0]>>4 != 4 {
		return false
	}
	from, to := netip.AddrFrom4([4]byte(data[12:16])), netip.AddrFrom4([4]byte(data[16:20]))
	return !slices.ContainsFunc(s.current().Cut, func(cut netip.Prefix) bool {
		return cut.Contains(from) || cut.Contains(to)
	})
}
