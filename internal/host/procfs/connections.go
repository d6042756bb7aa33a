package procfs

import (
	"context"
	"encoding/hex"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// maxSocketTable is room for about 400,000 sockets.
const maxSocketTable = 64 << 20

// VisitConnections calls visit for each established TCP connection of the host.
func VisitConnections(ctx context.Context, r modules.Reader, visit func(local, remote netip.AddrPort)) error {
	const local, remote, state, established = 1, 2, 3, "01"
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, err := r.ReadFile(ctx, path, maxSocketTable)
		if errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			continue
		}
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(table)) {
			f := strings.Fields(line)
			if len(f) > state && f[state] == established {
				visit(parseSocket(f[local]), parseSocket(f[remote]))
			}
		}
	}
	return nil
}

// parseSocket reads an address of the kernel's table, which has little-endian words. What is malformed matches nothing.
func parseSocket(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(host)
	for word := range slices.Chunk(raw, 4) {
		slices.Reverse(word)
	}
	address, _ := netip.AddrFromSlice(raw)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(address.Unmap(), uint16(number))
}
