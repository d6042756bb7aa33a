package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

// Expiry has the options of the command backup that concern the expiry after it, which is a command of its own.
type Expiry struct {
	IsOff       bool   `json:"off,omitempty"`
	KeepDiff    string `json:"keep_diff,omitempty"`
	KeepHistory string `json:"keep_history,omitempty"`
}

func (e Expiry) listOptions(repository int) []string {
	option := func(name, value string) string {
		if value == "" {
			return fmt.Sprintf("--reset-repo%d-retention-%s", repository, name)
		}
		return fmt.Sprintf("--repo%d-retention-%s=%s", repository, name, value)
	}
	return []string{option("diff", e.KeepDiff), option("history", e.KeepHistory)}
}

// expireBackups applies the retention after a backup. pgBackRest counts a backup with damaged pages like any other, so
// nothing expires while only earlier backups are undamaged. The newest backup never expires.
func (h host) expireBackups(ctx context.Context, repository int) error {
	if h.Expiry.IsOff {
		return nil
	}
	has, err := h.readInfo(ctx, h.infoCommand(fmt.Sprint("--repo=", repository)))
	if err != nil {
		return err
	}
	if err := has.Of(repository).Err(); err != nil {
		return err
	}
	newest, _ := has.Last(repository)
	if newest.Error && slices.ContainsFunc(has.Backups, func(b repo.Backup) bool { return !b.Error }) {
		fmt.Fprintf(h.Err, "No backup expires, because %s has page checksum errors and an earlier backup has none: "+
			"repair the data, and take a full backup.\n", newest.Label)
		return nil
	}
	command := append([]string{"expire", verboseOption}, h.Expiry.listOptions(repository)...)
	if slices.ContainsFunc(has.Backups, func(b repo.Backup) bool { return b.Error }) {
		despite, err := h.allowDamage(ctx)
		if err != nil {
			return err
		}
		command = append(command, despite...)
	}
	b := &attempt{host: h, repository: repository}
	return b.run(ctx, b.newPhase("expiry", readCPUPulse), command)
}

// allowDamage returns the option with which pgBackRest restores a backup with page checksum errors, or expires those
// before it. It refuses both from 2.60 on. Earlier versions reject the option.
func (h host) allowDamage(ctx context.Context) ([]string, error) {
	text, _ := h.captureOutput(ctx, "pgbackrest", "version")
	version := majorMinor.FindStringSubmatch(text)
	if version == nil {
		return nil, errors.New("pgbackrest printed no version")
	}
	if slices.Compare([]int64{parseNumber(version[1]), parseNumber(version[2])}, []int64{2, 60}) < 0 {
		return nil, nil
	}
	return []string{"--no-checksum-page-error"}, nil
}
