package region

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// CopySource returns the command with which Patroni clones a member of a standby cluster. It takes --datadir=,
// --connstring= and optionally --waldir=. The command writes new configuration files, because those of the source
// server are meant for another host and may be outside the copied data directory.
func CopySource() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		options := map[string]string{}
		for _, arg := range args {
			name, value, _ := strings.Cut(arg, "=")
			options[name] = value
		}
		data := options["--datadir"]
		if data == "" || options["--connstring"] == "" {
			return 1, errors.New("there is no server to copy from")
		}
		c := exec.CommandContext(ctx, args[0]+"/pg_basebackup", "--no-password", "--checkpoint=fast", "--wal-method=stream",
			"--progress", "--pgdata="+data, "--dbname="+options["--connstring"])
		if wal := options["--waldir"]; wal != "" {
			c.Args = append(c.Args, "--waldir="+wal)
		}
		c.Stdout, c.Stderr = std.Out, &progressFilter{log: std.Err, file: CopySizeFile}
		defer func() { _ = os.Remove(CopySizeFile) }()
		if err := c.Run(); err != nil {
			return 1, err
		}
		return 0, resetConfiguration(data)
	}
	return helper.Command{Name: "copy-source", Needs: 1, Run: run}
}

// CopySizeFile has the size of the source in kB while CopySource runs. The standby has no other way to learn it.
const CopySizeFile = "/run/postgresql/pgrun-copy-size"

// progressLine matches what pg_basebackup --progress prints each second, also when translated.
var progressLine = regexp.MustCompile(`^ *\d+/(\d+) ?\S+ ?\(\d+ ?%\)`)

// progressFilter keeps those lines out of the log, and writes their total to a file.
type progressFilter struct {
	log         io.Writer
	file, total string
	pending     []byte
}

func (f *progressFilter) Write(text []byte) (int, error) {
	f.pending = append(f.pending, text...)
	end := bytes.LastIndexByte(f.pending, '\n') + 1
	for line := range strings.Lines(string(f.pending[:end])) {
		// No error of the log or the file may end the copy.
		if match := progressLine.FindStringSubmatch(line); match == nil {
			_, _ = io.WriteString(f.log, line)
		} else if match[1] != f.total {
			f.total = match[1]
			_ = os.WriteFile(f.file, []byte(f.total), 0o600)
		}
	}
	f.pending = f.pending[end:]
	return len(text), nil
}

// baseConfiguration has the essential settings that initdb would have written.
const baseConfiguration = `# Written by pgrun for the copy of a source. Its settings belong in postgres.parameters.
datestyle = 'iso, mdy'
lc_messages = 'C'
timezone = 'Etc/UTC'
log_timezone = 'Etc/UTC'
default_text_search_config = 'pg_catalog.english'
`

func resetConfiguration(data string) error {
	for _, name := range []string{"postgresql.conf", "postgresql.base.conf", "postgresql.auto.conf", "recovery.signal"} {
		if err := os.Remove(data + "/" + name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	ident, err := os.OpenFile(data+"/pg_ident.conf", os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	if err := ident.Close(); err != nil {
		return err
	}
	if err := os.WriteFile(data+"/postgresql.auto.conf", nil, 0o600); err != nil {
		return err
	}
	return os.WriteFile(data+"/postgresql.conf", []byte(baseConfiguration), 0o600)
}
