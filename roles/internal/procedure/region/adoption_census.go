package region

import (
	"context"
	"reflect"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

// maxCensusAge is how long the source's census is trusted to show that nothing would be lost.
const maxCensusAge = time.Hour

// sourceCensusFile returns the file in which each member saves the source's census, a list of its objects and settings.
// The census can be taken only while the source is running.
func sourceCensusFile(v *runner.View) string { return census.File(v, "adoption") }

// unreplicatedPart returns the source's objects and settings that the WAL does not carry to a standby.
func unreplicatedPart(all *census.Census) *census.Census {
	part := &census.Census{Major: all.Major, Slots: all.Slots, Settings: all.Settings}
	for _, p := range all.Prepared { // a standby has them, but does not show them
		p.Seconds = 0 // or every run would rewrite the file
		part.Prepared = append(part.Prepared, p)
	}
	for _, d := range all.Databases {
		if len(d.Unlogged) > 0 {
			part.Databases = append(part.Databases, census.Database{Name: d.Name, Content: census.Content{Unlogged: d.Unlogged}})
		}
	}
	return part
}

// recordSource saves the list of a running source's objects and settings. If renew is true, it rewrites an unchanged
// file to update its modification time.
func (g Region) recordSource(ctx context.Context, t *runner.Target, renew bool) error {
	host, err := runningSource(ctx, t, t.View)
	if err != nil {
		return err
	}
	if host == "" {
		return nil
	}
	var taken *census.Census
	err = g.InspectSource(ctx, t, "census of "+standbykit.PartnerName(t.View),
		func(a *standbykit.Inspection, ctx context.Context) error {
			all, err := a.TakeCensus(ctx)
			if err != nil {
				a.Warn("the slots and unlogged tables of %s are not known: %v", standbykit.PartnerName(t.View), err)
				return nil // the source may be starting or stopping; the switchover checks the age of the last census
			}
			taken, g.Run.plainClients = unreplicatedPart(all), a.FindPlainClients(ctx)
			return nil
		})
	if err != nil {
		return err
	}
	if taken == nil {
		return nil
	}
	file := sourceCensusFile(t.View)
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		kept, err := census.Load(ctx, r, file)
		if err != nil {
			return nil, err
		}
		if !renew && reflect.DeepEqual(kept, taken) {
			return nil, nil
		}
		save := func(ctx context.Context, h modules.Host) error { return taken.Save(ctx, h, file) }
		return &modules.Change{Summary: "the source's slots, unlogged tables and settings", Apply: save,
			Label: modules.Verb("save").Of("a catalog snapshot of the source").Internal()}, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "file " + file, Find: find})
}

// loadSource returns the last saved list of the source's objects and settings, and whether the list is recent. The list
// is empty if none was saved.
func loadSource(ctx context.Context, o *runner.Observer) (last *census.Census, recent bool, err error) {
	file, err := modules.Lookup(ctx, o, sourceCensusFile(o.View))
	if err != nil {
		return nil, false, err
	}
	if file == nil {
		return &census.Census{}, false, nil
	}
	last, err = census.Load(ctx, o, sourceCensusFile(o.View))
	return last, time.Since(file.ModTime) < maxCensusAge, err
}
