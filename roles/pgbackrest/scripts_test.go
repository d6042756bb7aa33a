package pgbackrest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// backupHost runs the programs of one, in a folder that stands for all of its own. There, the
// programs that they call are fakes.
type backupHost struct {
	*testing.T
	dir string
}

func (b backupHost) write(name, text string) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o700); err != nil {
		b.Fatal(err)
	}
}

func (b backupHost) try(program string, arguments ...string) (string, error) {
	c := exec.CommandContext(b.Context(), "perl", append([]string{program}, arguments...)...)
	c.Dir, c.Env = b.dir, append(os.Environ(), "PATH="+b.dir+":"+os.Getenv("PATH"))
	out, err := c.CombinedOutput()
	return string(out), err
}

func segment(timeline, log, number int) string {
	return fmt.Sprintf("%08X%08X%08X", timeline, log, number)
}
