package majorupgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
)

// advise warns of something that the operator must do after the upgrade. A run that resumes a killed one does not find
// it again, so saveAdvice keeps it on the host.
func (j *job) advise(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	j.upgrade.Run.advice = append(j.upgrade.Run.advice, text)
	j.Warn("%s", text)
}

// saveAdvice adds this run's advice to that of earlier runs.
func (j *job) saveAdvice(ctx context.Context) error {
	if len(j.upgrade.Run.advice) == 0 {
		return nil
	}
	saved, err := census.LoadResult(ctx, j.Target, upgradestate.Name)
	if err != nil {
		return err
	}
	if saved == nil {
		saved = &census.Result{}
	}
	for _, text := range j.upgrade.Run.advice {
		if !slices.Contains(saved.Warnings, text) {
			saved.Warn("%s", text)
		}
	}
	return saved.Save(ctx, j.Target, upgradestate.Name)
}

// repeatAdvice prints the advice of earlier runs, and deletes what was saved. It is the playbook's last step, because
// a run prints its warnings only at its end.
func (u Upgrade) repeatAdvice(ctx context.Context, t *runner.Target) error {
	saved, err := census.LoadResult(ctx, t, upgradestate.Name)
	if err != nil {
		return err
	}
	if saved == nil {
		return nil
	}
	saved.Warnings = slices.DeleteFunc(saved.Warnings, func(text string) bool {
		return slices.Contains(u.Run.advice, text)
	})
	saved.Show(t)
	return t.Ensure(ctx, modules.File{Path: census.ResultFile(t.View, upgradestate.Name), Absent: true, IsMarker: true})
}
