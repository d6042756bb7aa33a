package balancer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Silence is the exit code of Hear if no message arrived. An error exits with 2.
const Silence = 1

// Hear returns the command `vrrp-hear SECONDS 4|6 ADDRESS...`, where 4 or 6 is the IP version. The command waits up to
// SECONDS for a VRRP message from one of the addresses. It must run as root.
func Hear() helper.Command { return helper.Command{Name: "vrrp-hear", Needs: 3, Run: listenForVRRP} }

func listenForVRRP(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	timeout, err := time.ParseDuration(args[0] + "s")
	if err != nil {
		return 2, err
	}
	c, err := net.ListenPacket("ip"+args[1]+":112", "")
	if err != nil {
		return 2, fmt.Errorf("cannot listen for VRRP: %w", err)
	}
	defer c.Close()
	return awaitVRRP(c, timeout, args[2:])
}

func awaitVRRP(c net.PacketConn, timeout time.Duration, others []string) (int, error) {
	err := c.SetDeadline(time.Now().Add(timeout))
	for message := make([]byte, 1500); err == nil; {
		var from net.Addr
		_, from, err = c.ReadFrom(message)
		sender, ok := from.(*net.IPAddr)
		if ok && slices.ContainsFunc(others, func(other string) bool { return sender.IP.Equal(net.ParseIP(other)) }) {
			return 0, nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return Silence, nil
	}
	return 2, fmt.Errorf("cannot listen for VRRP: %w", err)
}
