package ldapwatch

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
)

// The states of TCP, as bits of diagRequest.States.
const (
	connected = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT
	listening = 1 << unix.BPF_TCP_LISTEN
)

// diagRequest is a netlink message with the struct inet_diag_req_v2; see sock_diag(7).
type diagRequest struct {
	Header                       unix.NlMsghdr
	Family, Protocol, Extensions uint8
	_                            uint8
	States                       uint32
	ID                           diagID
}

// diagSocket is the struct inet_diag_msg.
type diagSocket struct {
	Family, State, Timer, Retransmits          uint8
	ID                                         diagID
	Expires, ReadQueue, WriteQueue, UID, Inode uint32
}

func (s diagSocket) asConnection() connection {
	address := netip.AddrFrom16(s.ID.Remote)
	if s.Family == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(s.ID.Remote[:4]))
	}
	return connection{netip.AddrPortFrom(address, binary.BigEndian.Uint16(s.ID.RemotePort[:])), socketID{s.Family, s.ID}}
}

func (k kernel) listConnections() ([]connection, error) { return k.listConnectionsWith(openNetlink) }

func (k kernel) listConnectionsWith(open netlinkOpener) ([]connection, error) {
	var sockets []diagSocket
	for _, port := range k.ports {
		more, err := listSockets(open, connected, port)
		if err != nil {
			return nil, err
		}
		sockets = append(sockets, slices.DeleteFunc(more, func(s diagSocket) bool { return s.UID != k.uid })...)
	}
	if len(sockets) == 0 {
		return nil, nil
	}
	listeners, err := listSockets(open, listening, 0)
	if err != nil {
		return nil, err
	}
	var found []connection
	for _, s := range sockets {
		// A database client may happen to connect from the port that LDAP uses.
		if !slices.ContainsFunc(listeners, func(l diagSocket) bool { return l.ID.LocalPort == s.ID.LocalPort }) {
			found = append(found, s.asConnection())
		}
	}
	return found, nil
}

// listSockets returns the TCP sockets in some states that lead to a port, or to any if that is 0.
func listSockets(open netlinkOpener, states uint32, port uint16) ([]diagSocket, error) {
	var all []diagSocket
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := diagRequest{Family: family, States: states}
		request.Header.Type, request.Header.Flags = unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP
		binary.BigEndian.PutUint16(request.ID.RemotePort[:], port)
		sockets, err := request.send(open)
		if err != nil {
			return nil, fmt.Errorf("cannot list TCP connections: %w", err)
		}
		all = append(all, sockets...)
	}
	return all, nil
}

func (kernel) abort(c connection) error {
	request := diagRequest{Family: c.socket.family, ID: c.socket.id}
	request.Header.Type, request.Header.Flags = unix.SOCK_DESTROY, unix.NLM_F_ACK
	_, err := request.send(openNetlink)
	if err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) {
		return nil
	}
	return fmt.Errorf("cannot abort a TCP connection, which needs the capability NET_ADMIN and a kernel with "+
		"CONFIG_INET_DIAG_DESTROY: %w", err)
}

// netlinkOpener returns a sock_diag socket. Tests under qemu-user have their own, since it cannot open one.
type netlinkOpener func() (fd int, err error)

func openNetlink() (int, error) {
	return unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
}

// send returns the sockets in the kernel's reply.
func (r diagRequest) send(open netlinkOpener) ([]diagSocket, error) {
	r.Protocol, r.Header.Len, r.Header.Flags = unix.IPPROTO_TCP, uint32(binary.Size(r)), r.Header.Flags|unix.NLM_F_REQUEST
	packet, err := binary.Append(nil, binary.NativeEndian, r)
	if err != nil {
		return nil, err
	}
	fd, err := open()
	if err != nil {
		return nil, err
	}
	netlink := os.NewFile(uintptr(fd), "netlink")
	defer netlink.Close()
	if _, err := netlink.Write(packet); err != nil {
		return nil, err
	}
	return readSockets(netlink)
}

func readSockets(netlink *os.File) ([]diagSocket, error) {
	var sockets []diagSocket
	buffer := make([]byte, 32<<10)
	for {
		n, err := netlink.Read(buffer)
		if err != nil {
			return nil, err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
					return nil, unix.Errno(-code)
				}
				return sockets, nil
			}
			var s diagSocket
			if _, err := binary.Decode(m.Data, binary.NativeEndian, &s); err != nil {
				return nil, err
			}
			sockets = append(sockets, s)
		}
	}
}

func (k kernel) isAsleep() bool {
	return slices.ContainsFunc(procfs.Local.ListPIDs(), func(pid int) bool {
		var stat unix.Stat_t
		return unix.Stat(procfs.Local.Path(pid, ""), &stat) == nil && stat.Uid == k.uid && isSleeping(pid)
	})
}

func isSleeping(pid int) bool {
	return strings.Contains(procfs.Local.ReadFile(pid, "wchan"), "nanosleep")
}

// probeKernel does what a watch does, to a connection and a process of its own.
//
// Bounded: one process starts.
func probeKernel(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := probeAbort(ctx); err != nil {
		return err
	}
	const nobody = 65534
	sleeper := exec.CommandContext(ctx, "sleep", "10")
	sleeper.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if err := sleeper.Start(); err != nil {
		return err
	}
	defer func() {
		cancel()
		_ = sleeper.Wait() // it was killed
	}()
	for !isSleeping(sleeper.Process.Pid) {
		if modules.Pause(ctx, 10*time.Millisecond) != nil {
			return errors.New("cannot read /proc/PID/wchan of another user, which needs the capability SYS_PTRACE")
		}
	}
	return nil
}

func probeAbort(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	address := netip.MustParseAddrPort(listener.Addr().String())
	client, err := new(net.Dialer).DialContext(ctx, "tcp", address.String())
	if err != nil {
		return err
	}
	defer client.Close()
	k := kernel{uid: uint32(os.Geteuid()), ports: []uint16{address.Port()}}
	found, err := k.listConnections()
	if err != nil {
		return err
	}
	at := slices.IndexFunc(found, func(c connection) bool { return c.server == address })
	if at < 0 {
		return errors.New("the kernel does not list TCP connections")
	}
	return k.abort(found[at])
}
