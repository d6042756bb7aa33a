package upgrade

import (
	"context"
	"encoding/json"
	"io/fs"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Change is the latest one to a file that the old data shares with the new. It is zero if they share none.
type Change struct {
	File     string    `json:"file"` // relative to the old data
	Modified time.Time `json:"modified"`
}

func lastChangeVerb(_ context.Context, args []string, std helper.Stdio) (int, error) {
	var last Change
	now := time.Now() // a later time is from before the clock was set back
	err := walk(args[0], func(name string, info fs.FileInfo) error {
		stat, _ := info.Sys().(*syscall.Stat_t)
		shared := info.Mode().IsRegular() && stat.Nlink > 1 && fork.MatchString(name)
		if shared && info.ModTime().After(last.Modified) && !info.ModTime().After(now) {
			last = Change{File: name, Modified: info.ModTime()}
		}
		return nil
	})
	if err != nil {
		return 1, err
	}
	return 0, json.NewEncoder(std.Out).Encode(last)
}
