package ldapwatch

import (
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"testing"
)

func TestTheKernelListsOnlyTheUsersOwnRequests(t *testing.T) {
	open := openNetlink
	if fd, err := strconv.Atoi(os.Getenv("PGRUN_TEST_NETLINK_FD")); err == nil { // set by TestARM64
		open = func() (int, error) { return syscall.Dup(fd) }
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	to, from := netip.MustParseAddrPort(listener.Addr().String()), netip.MustParseAddrPort(client.LocalAddr().String())
	uid := uint32(os.Geteuid())
	for name, x := range map[string]struct {
		kernel kernel
		want   int
	}{
		"a request":               {kernel{uid, []uint16{to.Port()}}, 1},
		"that of another user":    {kernel{uid + 1, []uint16{to.Port()}}, 0},
		"a client from that port": {kernel{uid, []uint16{from.Port()}}, 0},
	} {
		found, err := x.kernel.listConnectionsWith(open)
		if err != nil || len(found) != x.want || x.want == 1 && found[0].server != to {
			t.Errorf("%s: %v, %v", name, found, err)
		}
	}
}
