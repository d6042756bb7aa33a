package memberwatch

import (
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/internal/journal"
)

// brokenLock matches a lock file that a crash has left without content. The server does not remove such a file.
var brokenLock = regexp.MustCompile(`lock file "([\w./-]*(?:\.s\.PGSQL\.\d+\.lock|postmaster\.pid))" is empty`)

// adviseStart returns the cure for the messages with which the server has refused to start.
func (m Member) adviseStart(logged string) string {
	host := m.View.Host.Name
	onHost := func(command string) string { return fmt.Sprintf("run `%s` on %s, then run site.yml", command, host) }
	lock := brokenLock.FindStringSubmatch(logged)
	switch {
	case strings.Contains(logged, `"`+m.Data+`" has invalid permissions`):
		return onHost("sudo chmod 700 " + m.Data)
	case strings.Contains(logged, `"`+m.Data+`" has wrong ownership`):
		return onHost("sudo chown -R postgres: " + m.Data)
	case lock != nil:
		file := lock[1]
		if !path.IsAbs(file) {
			file = path.Join(m.Data, file)
		}
		return onHost(fmt.Sprintf("sudo -u postgres sh -c 'test -s %s || rm -f %[1]s'", file))
	case !m.isDiagnosis:
		return "see the diagnosis below; " + journal.More(host, journal.Server)
	}
	return journal.NoCure(host, journal.Server)
}
