package tuning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	hugePagesFile = "/etc/sysctl.d/60-pgrun-huge-pages.conf"
	hugePagesLive = "/proc/sys/vm/nr_hugepages"
)

// ReserveHugePages sets memory aside for shared_buffers: with pages of 4 kB
// the tables that map it take a few MB for each connection. PostgreSQL takes
// huge pages where there are enough, and starts without them where not. The
// kernel reserves them at boot, before memory is in pieces. It does so at once
// only where PostgreSQL does not run: beside a server that has its memory
// already, they would be taken from it.
func (p Parameters) ReserveHugePages(ctx context.Context, t *runner.Target, server Server) error {
	if t.Facts.Container {
		return nil // it shares its kernel with others
	}
	_, size, err := kernelPages(ctx, t)
	if err != nil {
		return err
	}
	pid, err := modules.Lookup(ctx, t, server.Data+"/postmaster.pid")
	if err != nil {
		return err
	}
	running := pid != nil // or did until it crashed
	pages, err := p.neededPages(ctx, t, server, running, size)
	if err != nil {
		return err
	}
	if pages == 0 {
		return giveBack(ctx, t)
	}
	const text = "# Written by pgrun: PostgreSQL's shared memory, in pages of %d MB.\nvm.nr_hugepages = %d\n"
	file := modules.File{
		Path: hugePagesFile, Attributes: modules.Root(0o644), Content: fmt.Sprintf(text, size/megabyte, pages),
	}
	if running {
		return t.Ensure(ctx, file)
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) { return reserve(ctx, r, pages) }
	return t.Ensure(ctx, file, modules.Func{Name: "huge pages", Find: find})
}

// giveBack returns the memory that an earlier run has set aside. Pages that a server uses are
// free when it ends.
func giveBack(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, hugePagesFile, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	live, err := t.ReadFile(ctx, hugePagesLive, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var steps []modules.Module
	count, err := strconv.ParseInt(strings.TrimSpace(string(live)), 10, 64)
	if err == nil && count <= pagesIn(text) { // more is somebody else's
		steps = append(steps, modules.Run{Name: "set no memory aside", Command: setPages(0)})
	}
	return t.Ensure(ctx, append(steps, modules.File{Path: hugePagesFile, Absent: true})...)
}

// reserve is the change to more huge pages. The kernel gives as many as it can.
func reserve(ctx context.Context, r modules.Reader, pages int64) (*modules.Change, error) {
	text, err := r.ReadFile(ctx, hugePagesLive, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // this kernel has none
	}
	if err != nil {
		return nil, err
	}
	live, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || live >= pages {
		return nil, err
	}
	return &modules.Change{
		Summary: fmt.Sprintf("%d are reserved, and shared_buffers need %d", live, pages),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, setPages(pages))
			return err
		},
	}, nil
}

// hugePages refuses huge_pages = on if the kernel has not set enough memory aside.
// Where no server runs, pgrun has it set aside before one starts.
func (s *trial) hugePages(ctx context.Context) error {
	if s.values["huge_pages"] != "on" {
		return nil
	}
	count, size, err := kernelPages(ctx, s)
	if err != nil {
		return err
	}
	_, err = s.Lstat(ctx, s.server.Data+"/postmaster.pid")
	if errors.Is(err, fs.ErrNotExist) && !s.Facts.Container && s.parameters.estimatedPages(s.Facts.Memory, size) > 0 {
		return nil
	}
	aside := count * size
	const name = "shared_buffers"
	buffers := cmp.Or(s.parameters.written()[name], s.parameters.Local(sized(s.Facts, 0))[name])
	blocks, err := askNumber(ctx, s, s.program, name, map[string]string{name: buffers})
	if need := blocks * 8 << 10; err == nil && aside < need {
		s.add("huge_pages = on: the kernel has set %d MB aside, and shared_buffers take %d MB; "+
			"write try, or have the kernel set more aside (vm.nr_hugepages) and run again", aside/megabyte, need/megabyte)
	}
	return err
}

// neededPages is how many huge pages to set aside for the server's shared memory; 0 where
// they are not worth it, or would leave too little for the rest.
//
// A server that runs says what it needs. While it does not, what an earlier run has set aside
// counts, since that may be the server's own answer. The estimate counts too, so that the
// first answer of a new server changes nothing unless it is higher.
func (p Parameters) neededPages(ctx context.Context, t *runner.Target, server Server, running bool, size int64,
) (int64, error) {
	pages := p.estimatedPages(t.Facts.Memory, size)
	if pages == 0 {
		return 0, nil
	}
	var needed int64
	if running {
		needed = server.neededPages(ctx, t, size)
	}
	if needed == 0 {
		text, err := t.ReadFile(ctx, hugePagesFile, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		needed = pagesIn(text)
	}
	if needed*size > t.Facts.Memory/2 {
		return 0, nil
	}
	return max(pages, needed), nil
}

// estimatedPages is how many pages hold shared_buffers and what comes with it. It does not
// know what wal_buffers and extensions take.
func (p Parameters) estimatedPages(memory, size int64) int64 {
	set, _ := p.Settings()
	if memory < 8*gigabyte || set["huge_pages"] == "off" {
		return 0
	}
	local := p.Local(Machine{Memory: memory})["shared_buffers"]
	megabytes, err := strconv.ParseInt(strings.TrimSuffix(local, "MB"), 10, 64)
	if err != nil {
		return 0 // the section sets it, in a unit of its own: whoever does that measures
	}
	// As `postgres -C shared_memory_size` answers, and a little more: it needs a data folder,
	// and there is none before the cluster is founded. Half of the 52 kB for a connection are for
	// PostgreSQL 18, which reads asynchronously.
	locks, _ := strconv.ParseInt(set["max_locks_per_transaction"], 10, 64)
	bytes := megabytes*megabyte*103/100 + 64*megabyte + int64(p.MaxConnections())*(52<<10+max(locks, 64)*420)
	if bytes > memory/2 {
		return 0
	}
	return (bytes + size - 1) / size
}

const readNeededPages = `SELECT pg_catalog.json_build_object(
  'pages', pg_catalog.current_setting('shared_memory_size_in_huge_pages')::pg_catalog.int8,
  'size', (SELECT setting::pg_catalog.int8 FROM pg_catalog.pg_settings
    WHERE name OPERATOR(pg_catalog.=) 'huge_page_size'));
`

// neededPages is how many pages of the kernel's size the server says it needs; 0 if it does not
// say. It may be starting, or have no connection left, and neither is a reason to end a run.
func (s Server) neededPages(ctx context.Context, r modules.Reader, size int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var said struct {
		Pages int64 `json:"pages"`
		Size  int64 `json:"size"` // in kB; 0 is the kernel's
	}
	err := s.Query(ctx, r, "postgres", readNeededPages, nil, &said)
	if err != nil || said.Size != 0 && said.Size<<10 != size {
		return 0
	}
	return max(said.Pages, 0) // -1 where the system has none
}

// pagesIn is how many pages an earlier run has written to hugePagesFile.
func pagesIn(text []byte) int64 {
	_, number, _ := strings.Cut(string(text), "vm.nr_hugepages = ")
	pages, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64) // somebody may have edited it
	return pages
}

func setPages(pages int64) modules.Command {
	return modules.Command{Argv: []string{"sysctl", "-q", "-w", fmt.Sprintf("vm.nr_hugepages=%d", pages)}}
}

// kernelPages returns how many huge pages the kernel has, and the size of one in bytes.
func kernelPages(ctx context.Context, r modules.Reader) (count, size int64, err error) {
	text, err := r.ReadFile(ctx, "/proc/meminfo", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, 0, err
	}
	size = 2 * megabyte
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		number, _ := strconv.ParseInt(fields[1], 10, 64) // the kernel writes numbers
		switch fields[0] {
		case "HugePages_Total:":
			count = number
		case "Hugepagesize:":
			size = number << 10
		}
	}
	return count, size, nil
}
