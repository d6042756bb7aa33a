//go:build linux

package local

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/modules"
)

// maxCaptured is the most output returned per stream: half from its head and half from its tail.
const maxCaptured = 1 << 20

// maxVerbatim is the most output that a verbatim command may print per stream.
const maxVerbatim = 16 << 20

// streams are a command's stdin, stdout and stderr, as in-memory files.
type streams struct {
	in, out, err *os.File
	whole        bool
	hasRows      bool // stdout is useless without its middle
}

func openStreams(c modules.Command) (*streams, error) {
	s := &streams{whole: c.Verbatim, hasRows: printsRows(c)}
	var err error
	if s.in, err = openStdin(c.Stdin); err != nil {
		return nil, err
	}
	if s.out, err = createMemFile("stdout"); err != nil {
		s.close()
		return nil, err
	}
	if s.err, err = createMemFile("stderr"); err != nil {
		s.close()
		return nil, err
	}
	if c.Verbatim {
		// A shell's "> /dev/stderr" reopens the file with a separate offset. Use append mode so that later output does not
		// overwrite what the shell wrote.
		_, _ = unix.FcntlInt(s.out.Fd(), unix.F_SETFL, unix.O_APPEND)
		_, _ = unix.FcntlInt(s.err.Fd(), unix.F_SETFL, unix.O_APPEND)
	}
	return s, nil
}

// printsRows reports whether a command is psql, with a script or on PgBouncer's console.
func printsRows(c modules.Command) bool { return c.IsScript() || slices.Contains(c.Argv, "--csv") }

func openStdin(stdin []byte) (*os.File, error) {
	if len(stdin) == 0 {
		return os.Open(os.DevNull)
	}
	file, err := createMemFile("stdin")
	if err != nil {
		return nil, err
	}
	if _, err = file.WriteAt(stdin, 0); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

func createMemFile(name string) (*os.File, error) {
	// A hardened kernel (vm.memfd_noexec=2) requires MFD_NOEXEC_SEAL, but kernels before 6.3 do not support it.
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_NOEXEC_SEAL)
	if errors.Is(err, unix.EINVAL) {
		fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create an in-memory file: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (s *streams) close() {
	for _, file := range []*os.File{s.in, s.out, s.err} {
		if file != nil {
			_ = file.Close()
		}
	}
}

// outputSize returns how much was printed so far.
func (s *streams) outputSize() int64 {
	var sum int64
	for _, file := range []*os.File{s.out, s.err} {
		if info, err := file.Stat(); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func (s *streams) readResult() (*modules.Result, error) {
	stdout, err := s.readTruncated(s.out)
	if err != nil {
		return nil, err
	}
	stderr, err := s.readTruncated(s.err)
	if err != nil {
		return nil, err
	}
	return &modules.Result{Stdout: stdout, Stderr: stderr}, nil
}

// readTruncated reads a stream, omitting the middle of a long one.
func (s *streams) readTruncated(file *os.File) ([]byte, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	size := info.Size()
	if s.whole && size > maxVerbatim {
		return nil, fmt.Errorf("the command printed more than %d MiB: send its output to a file", maxVerbatim>>20)
	}
	if s.whole || size <= maxCaptured || s.hasRows && file == s.out && size <= maxOutput {
		return readSection(file, 0, size)
	}
	const half = maxCaptured / 2
	head, err := readSection(file, 0, half)
	if err != nil {
		return nil, err
	}
	tail, err := readSection(file, size-half, half)
	if err != nil {
		return nil, err
	}
	note := fmt.Sprintf("\n[%d bytes left out]\n", size-maxCaptured)
	return append(append(head, note...), tail...), nil
}

// readSection reads at an explicit offset, because the command moves the file position.
func readSection(file *os.File, at, length int64) ([]byte, error) {
	data := make([]byte, length)
	n, err := file.ReadAt(data, at)
	if int64(n) == length || n > 0 && err != nil {
		return data[:n], nil
	}
	if length == 0 {
		return nil, nil
	}
	return nil, err
}
