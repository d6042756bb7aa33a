package diskuse

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/psql"
)

const (
	deletedSuffix = " (deleted)"
	maxOpenFiles  = 5000 // fit on a command line
)

// openFile is a file descriptor of a process.
type openFile struct {
	pid          int
	link, target string
}

// holder is a process that has deleted files open, with the largest of them.
type holder struct {
	openFile
	bytes, largest int64
}

func (s survey) readProcessName(ctx context.Context, pid int) string {
	name, _ := s.ReadFile(ctx, fmt.Sprintf("/proc/%d/comm", pid), 0) // it may have exited
	return strings.TrimSpace(string(name))
}

// listOpenFiles takes PostgreSQL's processes last, since there may be no time for thousands of them.
func (s survey) listOpenFiles(ctx context.Context, isWanted func(target string) bool) (files []openFile) {
	var first, last []int
	for _, name := range s.listNames(ctx, "/proc") {
		switch pid, _ := strconv.Atoi(name); {
		case pid == 0:
		case s.readProcessName(ctx, pid) == "postgres":
			last = append(last, pid)
		default:
			first = append(first, pid)
		}
	}
	for _, pid := range slices.Concat(first, last) {
		for _, link := range s.listMatching(ctx, fmt.Sprintf("/proc/%d/fd", pid), "*") {
			if stat, _ := s.Lstat(ctx, link); stat != nil && isWanted(stat.Target) && len(files) < maxOpenFiles {
				files = append(files, openFile{pid, link, stat.Target})
			}
		}
	}
	return files
}

// findHolder returns the process whose deleted files take the most of the disk, and whether it has seen all.
func (s survey) findHolder(ctx context.Context) (most holder, isComplete bool) {
	search, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	files := map[string]openFile{}
	argv := []string{"stat", "--dereference", "--format=%d %i %b %B %n", s.disk.Mount}
	for _, f := range s.listOpenFiles(search, func(target string) bool {
		return isWithin(target, s.disk.Mount) && strings.HasSuffix(target, deletedSuffix)
	}) {
		files[f.link], argv = f, append(argv, f.link)
	}
	isComplete = search.Err() == nil && len(files) < maxOpenFiles
	result, _ := s.Query(ctx, modules.Command{Argv: argv, Deadline: holderTimeout}) // it fails for a file that was closed
	if result == nil || len(files) > 0 && len(result.Stdout) == 0 {
		return most, false
	}
	ownDevice, _, _ := strings.Cut(string(result.Stdout), " ")
	holders, seen := map[int]holder{}, map[string]bool{}
	for line := range strings.Lines(string(result.Stdout)) {
		var device, inode, link string
		var blocks, blockSize int64
		_, _ = fmt.Sscan(line, &device, &inode, &blocks, &blockSize, &link) // the link is then unknown
		f, isKnown := files[link]
		if !isKnown || device != ownDevice || seen[inode] {
			continue
		}
		h := holders[f.pid]
		if h.bytes += blocks * blockSize; blocks > h.largest {
			h.openFile, h.largest = f, blocks
		}
		if holders[f.pid], seen[inode] = h, true; h.bytes > most.bytes {
			most = h
		}
	}
	return most, isComplete
}

// explainHolder has no command for an unknown process: the open file may be the last copy of its data.
func (s survey) explainHolder(ctx context.Context, h holder) Usage {
	name, file := s.readProcessName(ctx, h.pid), strings.TrimSuffix(h.target, deletedSuffix)
	u, who := Usage{amount: h.bytes, isSurplus: true}, fmt.Sprintf("%s (pid %d)", journald.Clean(name), h.pid)
	save := advice.Say("if the file is needed, copy " + h.link + " to another disk; then ")
	switch owner := s.readSession(ctx, h.pid); {
	case owner.PID != 0:
		who, u.Query, u.Cure = owner.String(), journald.Clean(owner.Query), s.adviseEnd(owner)
		if !strings.Contains(file, tempPrefix) {
			u.Cure = save.Add(u.Cure)
		}
	case name == "postgres" && logName.MatchString(file):
		u.Cure = save.Add(psql.RunIn(s.Host, "", "SELECT pg_catalog.pg_rotate_logfile()"))
	default:
		u.Cure = save.Say("restart that process; see ").
			CommandOn(s.Host.Name, fmt.Sprint("systemctl status ", h.pid)).Say(orEnlarge)
	}
	u.What = fmt.Sprintf("%s of deleted files that %s keeps open, such as %s", s.formatAmount(h.bytes), who,
		journald.Clean(file))
	return u
}
