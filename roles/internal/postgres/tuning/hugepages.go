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

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/runner"
)

const (
	hugePagesFile = "/etc/sysctl.d/60-pgrun-huge-pages.conf"
	hugePagesLive = "/proc/sys/vm/nr_hugepages"
	// minHugeMemory includes the machines that are sold with 8 GiB, of which the kernel reports less.
	minHugeMemory = 7 * gigabyte
)

// ReserveHugePages reserves huge pages for shared_buffers, which saves a few MB of page tables per connection.
func (p Parameters) ReserveHugePages(ctx context.Context, t *runner.Target, server Server) error {
	if t.Facts.Container {
		return nil // a container shares its kernel with others
	}
	if err := p.sizeHugePages(ctx, t, server); err != nil {
		return err
	}
	return resize.EnsureKernelDropIn(ctx, t) // also without pages of pgrun's, since os.sysctl may reserve some
}

func (p Parameters) sizeHugePages(ctx context.Context, t *runner.Target, server Server) error {
	count, size, err := kernelPages(ctx, t)
	if err != nil {
		return err
	}
	own, err := modules.Lookup(ctx, t, hugePagesFile)
	if err != nil {
		return err
	}
	if own == nil && count > 0 && p.explicitValues()["shared_buffers"] != "" {
		return nil // the operator has sized both
	}
	pid, err := modules.Lookup(ctx, t, server.Data+"/postmaster.pid")
	if err != nil {
		return err
	}
	running := pid != nil // or it has crashed
	pages, err := p.neededPages(ctx, t, server, running, size)
	if err != nil {
		return err
	}
	if pages == 0 {
		return releaseHugePages(ctx, t)
	}
	const text = "# Written by pgrun: PostgreSQL's shared memory, in pages of %d MB.\nvm.nr_hugepages = %d\n"
	// The file makes the kernel reserve the pages at boot, before memory is fragmented. If there are too few, PostgreSQL
	// by default starts without them.
	file := modules.File{
		Path: hugePagesFile, Attributes: modules.Root(0o644), Content: fmt.Sprintf(text, size/megabyte, pages),
	}
	if running {
		// The server has already allocated its shared memory, so reserving pages now would only waste memory.
		return t.Ensure(ctx, file)
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		return reserveChange(ctx, r, pages)
	}
	return t.Ensure(ctx, file, modules.Func{Name: "huge pages", Find: find})
}

// releaseHugePages frees the pages that an earlier run reserved. Pages that a server is using are freed when it exits.
func releaseHugePages(ctx context.Context, t *runner.Target) error {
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
	if err == nil && count <= pagesIn(text) { // a higher number was set by someone else
		steps = append(steps, modules.Run{
			Label: modules.Verb("release").Of("huge pages"),
			Name:  "release huge pages", Command: setPages(0),
		})
	}
	return t.Ensure(ctx, append(steps, modules.File{Path: hugePagesFile, Absent: true})...)
}

// reserveChange returns the change that raises the number of huge pages. The kernel allocates as many as it can.
func reserveChange(ctx context.Context, r modules.Reader, pages int64) (*modules.Change, error) {
	text, err := r.ReadFile(ctx, hugePagesLive, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // this kernel does not support huge pages
	}
	if err != nil {
		return nil, err
	}
	live, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || live >= pages {
		return nil, err
	}
	return &modules.Change{
		Label:   modules.Verb("reserve").Of("huge pages for shared_buffers").Because(fmt.Sprintf("%d -> %d", live, pages)),
		Summary: fmt.Sprintf("%d are reserved, and shared_buffers need %d", live, pages),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, setPages(pages))
			return err
		},
	}, nil
}

// checkHugePages refuses huge_pages = on if the kernel has reserved too few huge pages. The check is skipped if no
// server is running and pgrun will reserve the pages before starting it.
func (s *checker) checkHugePages(ctx context.Context) error {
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
	reserved := count * size
	const name = "shared_buffers"
	machine := Machine{Memory: resize.MeasureMemory(ctx, s.Observer)}
	buffers := cmp.Or(s.parameters.explicitValues()[name], s.parameters.Local(machine)[name])
	blocks, err := queryNumber(ctx, s, s.program, name, map[string]string{name: buffers})
	if need := blocks * 8 << 10; err == nil && reserved < need {
		s.addProblem("huge_pages = on: the kernel has reserved %d MB, but shared_buffers needs %d MB; use \"try\", "+
			"or reserve more (vm.nr_hugepages) and run again", reserved/megabyte, need/megabyte)
	}
	return err
}

// neededPages returns how many huge pages to reserve for the server's shared memory. It returns 0 if they are not
// worthwhile, or would leave too little other memory.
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
		// The server reported nothing, so use the number that an earlier run saved.
		text, err := t.ReadFile(ctx, hugePagesFile, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		needed = pagesIn(text)
	}
	if needed*size > t.Facts.Memory/2 {
		return 0, nil
	}
	// Never go below the estimate, so that the reservation does not shrink when a new server first reports its need.
	return max(pages, needed), nil
}

// estimatedPages estimates the pages for shared_buffers and the related shared memory. It does not account for
// wal_buffers and extensions.
func (p Parameters) estimatedPages(memory, size int64) int64 {
	set, _ := p.Settings()
	buffers := parseBuffers(cmp.Or(p.explicitValues()["shared_buffers"],
		p.Local(Machine{Memory: memory})["shared_buffers"]))
	if memory < minHugeMemory || set["huge_pages"] == "off" || buffers == 0 {
		return 0
	}
	// This is slightly more than `postgres -C shared_memory_size` reports. That command needs a data directory, which does
	// not exist before bootstrap. Half of the 52 kB per connection is for asynchronous I/O in PostgreSQL 18.
	locks, _ := strconv.ParseInt(set["max_locks_per_transaction"], 10, 64)
	bytes := buffers*103/100 + 64*megabyte + int64(p.MaxConnections())*(52<<10+max(locks, 64)*420)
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

// neededPages returns how many huge pages of the kernel's size the server needs, or 0 if the server does not respond.
// The server may be starting or out of connections, and neither should fail the run.
func (s Server) neededPages(ctx context.Context, r modules.Reader, size int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var output struct {
		Pages int64 `json:"pages"`
		Size  int64 `json:"size"` // in kB; 0 means the kernel's default
	}
	err := s.Query(ctx, r, "postgres", readNeededPages, nil, &output)
	if err != nil || output.Size != 0 && output.Size<<10 != size {
		return 0
	}
	return max(output.Pages, 0) // -1 if the system has no huge pages
}

// pagesIn returns the number of pages that an earlier run wrote to hugePagesFile.
func pagesIn(text []byte) int64 {
	_, number, _ := strings.Cut(string(text), "vm.nr_hugepages = ")
	pages, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64) // the file may have been edited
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
	info := procfs.ParseMeminfo(text)
	return info["HugePages_Total:"], cmp.Or(info["Hugepagesize:"]<<10, 2*megabyte), nil
}

var memoryValue = regexp.MustCompile(`^([\d.]+)\s*(B|kB|MB|GB|TB)?$`)

// parseBuffers returns the bytes of a value of shared_buffers, or 0.
func parseBuffers(value string) int64 {
	found := memoryValue.FindStringSubmatch(strings.TrimSpace(value))
	if found == nil {
		return 0
	}
	number, _ := strconv.ParseFloat(found[1], 64) // PostgreSQL checks the value
	units := map[string]float64{"": 8 << 10, "B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
	return int64(number * units[found[2]])
}
