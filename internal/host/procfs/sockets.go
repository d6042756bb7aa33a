package procfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Socket is a listening socket.
type Socket struct {
	Inode string
	Local bool // bound to a loopback address
}

// Listening returns a protocol's listening sockets, by port. The protocol is tcp, udp or raw; for raw, the keys are IP
// protocol numbers.
func Listening(ctx context.Context, r modules.Reader, protocol string) (map[int]Socket, error) {
	// Socket states in the kernel's notation: TCP_LISTEN, and TCP_CLOSE for unconnected sockets.
	state := map[string]string{"tcp": "0A", "udp": "07", "raw": "07"}[protocol]
	listening := map[int]Socket{}
	for _, table := range []string{"/proc/net/" + protocol, "/proc/net/" + protocol + "6"} {
		text, err := r.ReadFile(ctx, table, 16<<20)
		if errors.Is(err, fs.ErrNotExist) { // no IPv6
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list the listening sockets: %w", err)
		}
		parseListening(string(text), state, listening)
	}
	return listening, nil
}

// loopback matches 127.0.0.0/8 and ::1 as the kernel writes them.
var loopback = regexp.MustCompile(`^(0{24}01000000|(0{16}FFFF0000)?[0-9A-F]{6}7F)$`)

// parseListening reads the kernel's table of sockets: the local address is hexadecimal.
func parseListening(text, state string, into map[int]Socket) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 10 || fields[3] != state {
			continue
		}
		address, hex, _ := strings.Cut(fields[1], ":")
		port, err := strconv.ParseInt(hex, 16, 32)
		if known, twice := into[int(port)]; err != nil || twice && !known.Local {
			continue
		}
		into[int(port)] = Socket{Inode: fields[9], Local: loopback.MatchString(address)}
	}
}
