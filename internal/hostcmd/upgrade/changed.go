package upgrade

import (
	"context"
	"encoding/json"
	"io/fs"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Change is the latest modification of a file that the old and new data share. It is zero if they share none.
type Change struct {
	File     string    `json:"file"` // relative to the old data
	Modified time.Time `json:"modified"`
}

func runLastChange(_ context.Context, args []string, std helper.Stdio) (int, error) {
	var last Change
	now := time.Now() // a later time means that the clock was set back
	err := walkData(args[0], func(name string, info fs.FileInfo) error {
		stat, _ := info.Sys().(*syscall.Stat_t)
		shared := info.Mode().IsRegular() && stat.Nlink > 1 && relationFile.MatchString(name)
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
