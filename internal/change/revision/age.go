package revision

import (
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// firstRealYear is later than the time that reproducible archives and images give all their files.
const firstRealYear = 2001

// Age dates a file for a machine that lacks its checkout. The times are seconds since 1970, and 0 if unknown.
type Age struct {
	// Changed is the time of the last commit if the file is as committed, and otherwise its modification time.
	Changed int64 `json:"changed,omitempty"`
	// Committed is the time of the last commit, also if the file was edited since. A shallow clone does not know it.
	Committed int64 `json:"committed,omitempty"`
}

// FindAge dates a file. All clean checkouts with the same history give the same result.
func (c *Checkout) FindAge(file string) (age Age) {
	committed := c.FindCommitTime(file)
	if !c.isShallow() {
		age.Committed = committed
	}
	if age.Changed = committed; committed == 0 || !c.isCommitted([]string{file}) {
		age.Changed = c.FindModificationTime(file)
	}
	return age
}

// FindCommitTime returns the time of the last commit that has touched one of the files or directories, or 0.
func (c *Checkout) FindCommitTime(paths ...string) int64 {
	return max(0, c.findLastCommit(paths...).Time.Unix())
}

// FindModificationTime returns when a file was last written, or 0.
func (c *Checkout) FindModificationTime(file string) int64 {
	if info, _ := os.Stat(inputfile.Absolute(c.directory, file)); info != nil && info.ModTime().Year() >= firstRealYear {
		return info.ModTime().Unix()
	}
	return 0
}

// ProveOlder says why a file cannot know of the change that made another version of it, or returns "".
func (a Age) ProveOlder(other Age) string {
	isBefore := func(own, others int64) bool {
		return own > 0 && own < others && others <= time.Now().Unix() // or else a clock is wrong
	}
	format := func(seconds int64) string { return formatTime(time.Unix(seconds, 0)) }
	switch {
	case isBefore(a.Committed, other.Committed):
		return "was last committed at " + format(a.Committed) + ", and lacks the commit of " + format(other.Committed)
	case isBefore(a.Changed, other.Changed):
		return "was last changed at " + format(a.Changed) + ", and lacks the change of " + format(other.Changed)
	}
	return ""
}
