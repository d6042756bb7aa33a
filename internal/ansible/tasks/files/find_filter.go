package files

import (
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

// findFilter holds the parameters of find that select files.
type findFilter struct {
	Patterns  module.Patterns `param:"patterns|pattern"`
	Excludes  module.Patterns `param:"excludes|exclude"`
	UseRegex  bool            `param:"use_regex"`
	Hidden    bool            `param:"hidden"`
	Type      string          `param:"file_type" choices:"any,directory,file,link"`
	Contains  *string         `param:"contains"`
	WholeFile bool            `param:"read_whole_file"`
	Encoding  string          `param:"encoding" choices:"utf-8,UTF-8,utf8"`
	Age       *string         `param:"age"`
	AgeStamp  string          `param:"age_stamp" choices:"atime,ctime,mtime"`
	Size      *string         `param:"size"`
	Mode      module.Mode     `param:"mode"`
	ExactMode bool            `param:"exact_mode"`

	compiled  map[string]*pyregexp.Regexp
	age, size threshold
	bits      uint32
}

// threshold is a minimum, or a maximum if it is negative.
type threshold float64

func (t threshold) admits(amount float64) bool {
	if t < 0 {
		return amount <= float64(-t)
	}
	return amount >= float64(t)
}

// parseThreshold parses an integer that may end in one of the letters in units, each of which has a factor.
func parseThreshold(written *string, units string, factors ...threshold) (threshold, error) {
	if written == nil {
		return threshold(math.Inf(-1)), nil
	}
	digits, factor := strings.ToLower(*written), threshold(1)
	if at := strings.IndexAny(digits, units); at > 0 && at == len(digits)-1 {
		digits, factor = digits[:at], factors[strings.IndexByte(units, digits[at])]
	}
	number, err := strconv.Atoi(digits)
	if err != nil {
		return 0, fmt.Errorf("must be an integer with an optional unit (%s), not %q",
			strings.Join(strings.Split(units, ""), ", "), *written)
	}
	return threshold(number) * factor, nil
}

func (f *findFilter) compileFilter() (err error) {
	if f.age, err = parseThreshold(f.Age, "smhdw", 1, 60, 3600, 24*3600, 7*24*3600); err != nil {
		return fmt.Errorf("age: %w", err)
	}
	if f.size, err = parseThreshold(f.Size, "bkmgt", 1, 1<<10, 1<<20, 1<<30, 1<<40); err != nil {
		return fmt.Errorf("size: %w", err)
	}
	var patterns []string
	if f.UseRegex {
		patterns = slices.Concat(f.Patterns, f.Excludes)
	}
	if f.Contains != nil {
		patterns = append(patterns, *f.Contains)
	}
	f.compiled = map[string]*pyregexp.Regexp{}
	for _, pattern := range patterns {
		if f.compiled[pattern], err = pyregexp.Compile(pattern, pyregexp.Flags{}); err != nil {
			return err
		}
	}
	f.bits, err = applyMode(f.Mode, 0, false, 0)
	return err
}

func (f *findFilter) matchesEntry(ctx context.Context, j job, entry dirEntry) (bool, error) {
	name := path.Base(entry.name)
	if name[0] == '.' && !f.Hidden || !f.matchesType(entry.inode) || !f.matchesAttributes(entry.inode) {
		return false, nil
	}
	if included, err := f.matchesName(f.Patterns, name); !included && len(f.Patterns) > 0 {
		return false, err
	}
	switch excluded, err := f.matchesName(f.Excludes, name); {
	case err != nil:
		return false, err
	case excluded:
		return false, nil
	case f.Contains == nil || f.Type != "file":
		return true, nil
	}
	return f.matchesContent(ctx, j, entry)
}

func (f *findFilter) matchesType(inode *sysinfo.Inode) bool {
	switch f.Type {
	case "file":
		return inode.Mode.IsRegular()
	case "any":
		return true
	}
	return stateOf(inode) == f.Type
}

func (f *findFilter) matchesAttributes(inode *sysinfo.Inode) bool {
	stamp := inode.ModTime
	switch f.AgeStamp {
	case "atime":
		stamp = inode.Accessed
	case "ctime":
		stamp = inode.Changed
	}
	switch {
	case !f.age.admits(time.Since(stamp).Seconds()), inode.Mode.IsRegular() && !f.size.admits(float64(inode.Size)):
		return false
	case f.Mode == "":
		return true
	case f.ExactMode:
		return linux.ModeBits(inode.Mode) == f.bits
	}
	return linux.ModeBits(inode.Mode)&f.bits != 0
}

func (f *findFilter) matchesName(patterns []string, name string) (matches bool, err error) {
	for _, pattern := range patterns {
		if f.UseRegex {
			matches, err = matchesAtStart(f.compiled[pattern], name)
		} else {
			matches, err = path.Match(pyregexp.TranslateGlob(pattern), name)
		}
		if err != nil {
			return false, err
		}
		if matches {
			break
		}
	}
	return matches, nil
}

func (f *findFilter) matchesContent(ctx context.Context, j job, entry dirEntry) (bool, error) {
	if !entry.inode.Readable {
		return false, nil
	}
	text, exists, err := j.readText(ctx, entry.name)
	if err != nil {
		return false, err
	}
	re, text := f.compiled[*f.Contains], normalizeLineEnds(text)
	if f.WholeFile && exists {
		re.LimitTime(len(text))
		return re.Matches(text)
	}
	for line := range strings.Lines(text) {
		switch matches, err := matchesAtStart(re, line); {
		case err != nil:
			return false, err
		case matches:
			return true, nil
		}
	}
	return false, nil
}

// matchesAtStart is Python's re.match.
func matchesAtStart(re *pyregexp.Regexp, text string) (bool, error) {
	re.LimitTime(len(text))
	match, err := re.Search(text)
	if match == nil {
		return false, err
	}
	from, _ := match.Span(0)
	return from == 0, nil
}
