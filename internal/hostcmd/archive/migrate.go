package archive

import (
	"errors"
	"os"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// PushAll returns the command that archives a WAL file to several repositories. [WAL] supersedes it. It is kept because
// an archive_command from an earlier release may still call it while the pgrun binary is being replaced.
func PushAll() helper.Command { return withSettings("push-all", (*archiver).pushAllFor) }

func (a *archiver) pushAllFor(args []string) error {
	if len(args) != 1 || len(a.Repositories) < 2 {
		return errors.New("usage: push-all FILE (requires at least two repositories)")
	}
	return a.pushAll(args[0], os.Getenv("WAL_DISK_FULL") == "1")
}
