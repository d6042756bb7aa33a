package revision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// Checkout tells the age of an inventory's files. Without git, or where git fails, it goes by the files' times.
type Checkout struct {
	directory string
	answers   map[string]gitAnswer // by arguments
}

type gitAnswer struct {
	output string
	isOK   bool
}

// OpenCheckout returns the checkout of an inventory's directory. It runs git only when it is asked something.
func OpenCheckout(directory string) *Checkout {
	return &Checkout{directory: directory, answers: map[string]gitAnswer{}}
}

const gitTimeout = 10 * time.Second

// runGit runs a command that only reads. No setting of the repository may make it start a monitor, or fetch.
func (c *Checkout) runGit(args ...string) gitAnswer {
	id := strings.Join(args, "\x00")
	if answer, isKnown := c.answers[id]; isKnown {
		return answer
	}
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	options := []string{
		"--no-optional-locks", "--literal-pathspecs", "-c", "core.fsmonitor=", "-c", "log.showSignature=no",
	}
	command := exec.CommandContext(ctx, "git", append(options, args...)...)
	command.Dir, command.Env, command.WaitDelay = c.directory, append(os.Environ(), "GIT_NO_LAZY_FETCH=1"), time.Second
	output, err := command.Output()
	c.answers[id] = gitAnswer{strings.TrimSpace(string(output)), err == nil}
	return c.answers[id]
}

// Commit is a commit of git.
type Commit struct {
	Hash string    `json:"hash"`
	Time time.Time `json:"time"`
}

// findLastCommit returns the last commit that has touched one of the files, or any file. In a shallow clone it may be a
// later one.
func (c *Checkout) findLastCommit(files ...string) Commit {
	args := []string{"log", "-1", "--first-parent", "--format=%H %ct", "--"}
	hash, text, _ := strings.Cut(c.runGit(append(args, c.followLinks(files)...)...).output, " ")
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return Commit{}
	}
	return Commit{hash, time.Unix(seconds, 0).UTC()}
}

// AddCommit completes the origin of a run with the checkout's commit, if git has one of the inventory's files.
func (c *Checkout) AddCommit(o *Origin, inv Inventory) {
	top := c.runGit("rev-parse", "--show-cdup")
	files := slices.DeleteFunc(inv.listOpenedFiles(), func(file string) bool {
		return strings.HasPrefix(file, top.output+"../") // git rejects a path outside the repository
	})
	if !top.isOK || c.runGit(append([]string{"ls-files", "--"}, files...)...).output == "" {
		return
	}
	o.Commit = c.findLastCommit().Hash
	o.IsModified = o.Commit != "" && c.runGit(append([]string{"status", "--porcelain", "--"}, files...)...).output != ""
}

// isCommitted reports whether the files are just as the last commit has them. One that is missing in both counts.
func (c *Checkout) isCommitted(files []string) bool {
	if len(files) == 0 {
		return false
	}
	args := []string{"status", "--porcelain", "--ignored", "--untracked-files=all", "--"}
	answer := c.runGit(append(args, c.followLinks(files)...)...)
	return answer.isOK && answer.output == ""
}

// followLinks returns the files that have the content. To git, a link does not change when its target does.
func (c *Checkout) followLinks(files []string) (targets []string) {
	for _, file := range files {
		target, _ := filepath.EvalSymlinks(inputfile.Absolute(c.directory, file)) // a missing file keeps its name
		targets = append(targets, cmp.Or(target, file))
	}
	return targets
}

func (c *Checkout) isShallow() bool {
	return c.runGit("rev-parse", "--is-shallow-repository").output == "true"
}

func (c *Checkout) containsCommit(branch, commit string) bool {
	isHash := commit != "" && strings.Trim(commit, "0123456789abcdef") == ""
	return isHash && c.runGit("merge-base", "--is-ancestor", commit, branch).isOK
}

// proveOlder says why a file cannot know of a value that was applied at some time, or returns "". The value's commit,
// if it has one, is not in the checkout's history.
func (c *Checkout) proveOlder(file string, applied time.Time, value Commit) string {
	if c.containsCommit("@{upstream}", value.Hash) || c.containsCommit("origin/HEAD", value.Hash) {
		return fmt.Sprintf("%s lacks commit %.7s, which was fetched but not merged", file, value.Hash)
	}
	last, isCommitted := c.findLastCommit(file), c.isCommitted([]string{file})
	if value.Hash != "" && isCommitted && c.isShallow() {
		// The value's commit may be an ancestor that was not fetched: a revert can wait in a queue behind its run.
		applied = value.Time
	}
	switch {
	case last.Hash == "":
		if _, err := os.Lstat(inputfile.Absolute(c.directory, file)); errors.Is(err, fs.ErrNotExist) {
			if head := c.findLastCommit(); head.Hash != "" && head.Time.Before(value.Time) {
				return file + " is in no commit of this checkout"
			}
		}
	// An edit of a file that never had the value is no rollback: its author has forgotten to pull.
	case last.Time.Before(value.Time), isCommitted && last.Time.Before(applied):
		return file + " was last committed at " + formatTime(last.Time)
	case isCommitted:
		return ""
	}
	return c.proveOlderByTime(file, applied)
}

func (c *Checkout) proveOlderByTime(file string, limit time.Time) string {
	path, fact := inputfile.Absolute(c.directory, file), file+" was last modified at "
	info, err := os.Stat(path)
	for ; errors.Is(err, fs.ErrNotExist); info, err = os.Stat(path) { // a deletion changes the directory
		path, fact = filepath.Dir(path), file+" has been missing since "
	}
	if err != nil {
		return ""
	}
	if at := info.ModTime(); at.Year() >= firstRealYear && at.Before(limit) {
		return fact + formatTime(at)
	}
	return ""
}
