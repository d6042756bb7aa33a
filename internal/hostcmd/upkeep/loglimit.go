package upkeep

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

const (
	defaultShare = 4 // the default limit is a quarter of the file system
	minFiles     = 4 // a file is rotated at a quarter of the limit, so that a deletion leaves the newest entries
	week         = 7 * 24 * time.Hour
)

// logLimiter keeps the files of log_filename below a total size.
type logLimiter struct {
	log      hostlog.ServerLog
	maxBytes int64
	reopen   func() error
	out      io.Writer
}

type logFile struct {
	fs.FileInfo
	isRotated bool // by logLimiter
	isCurrent bool // the newest of its format, which the server has open
}

func (l logLimiter) enforce() error {
	files, err := l.listFiles()
	if len(files) == 0 {
		return err
	}
	if l.maxBytes == 0 {
		var disk syscall.Statfs_t
		if err := syscall.Statfs(l.log.Directory, &disk); err != nil {
			return err
		}
		if l.maxBytes = int64(disk.Blocks*uint64(disk.Bsize)) / defaultShare; l.maxBytes == 0 {
			return nil // the file system has no size
		}
	}
	if err := l.deleteOldest(files); err != nil { // first, since a new file needs room
		return err
	}
	return l.rotateLarge(files)
}

// listFiles returns the newest first.
func (l logLimiter) listFiles() ([]logFile, error) {
	pattern, err := compileFilename(l.log.Filename)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(l.log.Directory)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var files []logFile
	for _, entry := range entries {
		parts := pattern.FindStringSubmatch(entry.Name())
		if info, _ := entry.Info(); parts != nil && info != nil && info.Mode().IsRegular() {
			files = append(files, logFile{FileInfo: info, isRotated: parts[1] != ""})
		}
	}
	slices.SortFunc(files, func(a, b logFile) int { return b.ModTime().Compare(a.ModTime()) })
	for _, format := range []string{".log", ".json", ".csv"} {
		if i := slices.IndexFunc(files, func(f logFile) bool { return path.Ext(f.Name()) == format }); i >= 0 {
			files[i].isCurrent = true
		}
	}
	return files, err
}

// compileFilename requires the extension of a log, since log_directory may hold other files, or even be PGDATA.
func compileFilename(filename string) (*regexp.Regexp, error) {
	parts := strings.Split(strings.TrimSuffix(filename, ".log"), "%")
	stem := regexp.QuoteMeta(parts[0])
	for _, part := range parts[1:] {
		escape, value := part[:min(1, len(part))], `[0-9:+-]+`
		if strings.ContainsAny(escape, "aAbBhpZ") {
			value = `[A-Za-z]+`
		}
		stem += value + regexp.QuoteMeta(part[len(escape):])
	}
	return regexp.Compile(`^` + stem + `\.(?:log|json|csv)(-\d{10})?$`)
}

func (l logLimiter) deleteOldest(files []logFile) error {
	var total int64
	for _, f := range files {
		total += f.Size()
	}
	for _, f := range slices.Backward(files) {
		why := "the log exceeds " + gauge.Bytes.Format(l.maxBytes) + " (postgres.log_max_mb)"
		if f.isRotated && strings.HasSuffix(l.log.Filename, "-%a.log") && time.Since(f.ModTime()) > week {
			why = "it is a week old"
		} else if f.isCurrent || total <= l.maxBytes {
			continue
		}
		if err := os.Remove(path.Join(l.log.Directory, f.Name())); err != nil {
			return err
		}
		total -= f.Size()
		fmt.Fprintf(l.out, "deleted %s of %s: %s\n", f.Name(), gauge.Bytes.Format(f.Size()), why)
	}
	return nil
}

// rotateLarge renames rather than truncates, so that no entry is lost, also to a forwarder that has the file open.
func (l logLimiter) rotateLarge(files []logFile) error {
	for _, f := range files {
		if !f.isCurrent || f.Size() <= l.maxBytes/minFiles {
			continue
		}
		name := path.Join(l.log.Directory, f.Name())
		if err := os.Rename(name, fmt.Sprintf("%s-%010d", name, time.Now().Unix())); err != nil {
			return err
		}
		if err := l.reopen(); err != nil {
			return err
		}
	}
	return nil
}
