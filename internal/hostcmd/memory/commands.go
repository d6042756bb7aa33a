package memory

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// FitKernel takes the arguments FILE MEGABYTES, and runs before systemd-sysctl. If the host has less memory than that,
// it writes a sysctl file that turns off huge pages, which could take all the memory, and strict overcommit.
func FitKernel() helper.Command { return newCommand("memory-fit-kernel", host.fitKernel) }

// FitPatroni takes the arguments CONFIG MEGABYTES, and runs before Patroni. If the host has less memory than that, it
// lowers the memory settings in Patroni's configuration. It raises them again once the memory is back.
func FitPatroni() helper.Command { return newCommand("memory-fit-patroni", host.fitPatroni) }

// host is what a command knows when its unit starts.
type host struct {
	present, configured int64  // the bytes of memory that the host has, and that it was configured for
	invocation          string // systemd's ID of this start
}

func (h host) isReduced() bool { return IsSmaller(h.present, h.configured) }

func newCommand(name string, fit func(h host, path string) error) helper.Command {
	run := func(_ context.Context, args []string, std helper.Stdio) (int, error) {
		megabytes, err := strconv.ParseInt(args[1], 10, 32)
		if err != nil {
			return 1, err
		}
		h := host{present: ReadTotal(os.ReadFile), configured: megabytes * megabyte, invocation: os.Getenv("INVOCATION_ID")}
		if min(h.present, h.configured) <= 0 {
			return 1, errors.New("the size of the memory is unknown")
		}
		if h.isReduced() {
			fmt.Fprintf(std.Out, "this host has %d MB of memory, but was configured for %d MB: "+
				"using lower settings until site.yml runs\n", h.present/megabyte, megabytes)
		}
		return 0, fit(h, args[0])
	}
	return helper.Command{Name: name, Needs: 2, Run: run}
}

func (h host) fitKernel(path string) error {
	if !h.isReduced() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Publish(path, "vm.nr_hugepages = 0\nvm.overcommit_memory = 0\n")
}

func (h host) fitPatroni(path string) error {
	text, info, err := readRegularFile(path)
	if err != nil {
		return err
	}
	if !h.isReduced() && !bytes.Contains(text, []byte(Provisional)) {
		return nil
	}
	config, err := parseConfig(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	settings := h.chooseSettings(config)
	if text, err = config.render(settings); err != nil {
		return err
	}
	if h.isReduced() {
		text = append(text, Provisional...)
	}
	if err := atomicfile.Write(path, text, info); err != nil {
		return err
	}
	if err := fitServerFile(filepath.Join(config.dataDir, "postgresql.conf"), settings); err != nil {
		return err
	}
	return h.recordAsRead(path, text)
}

// recordAsRead writes the record of modules.Service. Without it, a file that is newer than the unit's start would
// count as one that Patroni has yet to load.
func (h host) recordAsRead(path string, text []byte) error {
	const dir = "/run/pgrun/units"
	if h.invocation == "" {
		return nil
	}
	syscall.Umask(0o022) // Patroni's would close /run/pgrun to the other services
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	record := fmt.Appendf(nil, `{"invocation":%q,"reload":{%q:"%x"}}`, h.invocation, path, sha256.Sum256(text))
	return atomicfile.Write(dir+"/patroni.service.json", record, nil)
}

// fitServerFile changes postgresql.conf too. Patroni rewrites that file only after it has run a former leader's crash
// recovery in single-user mode, and pg_rewind.
func fitServerFile(path string, settings map[string]string) error {
	text, info, err := readRegularFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var fitted []byte
	for line := range bytes.Lines(text) {
		if name, _, _ := bytes.Cut(line, []byte(" = ")); settings[string(name)] != "" {
			line = []byte(escape.ServerSetting(string(name), settings[string(name)]))
		}
		fitted = append(fitted, line...)
	}
	if bytes.Equal(text, fitted) {
		return nil
	}
	return atomicfile.Write(path, fitted, info)
}

// readRegularFile follows no symbolic link, since root reads from a directory of postgres.
func readRegularFile(path string) ([]byte, fs.FileInfo, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, nil, errors.New(path + " is not a regular file")
	}
	text, err := io.ReadAll(file)
	return text, info, err
}
