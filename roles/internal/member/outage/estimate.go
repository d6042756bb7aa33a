package outage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/runner"
)

// An outage has a fixed part, in which Patroni and the balancers act, and a part for the work that is left. Former
// outages give the first, and the gauges the second.

const (
	// usualWork is the work that counts as fixed, since an idle server has it too.
	usualWork = time.Second
	// PostgreSQL does not report its dirty buffers, and a plan runs no checkpoint. It assumes as many bytes as the WAL
	// of dirtyingTime has, written at assumedDiskRate.
	dirtyingTime    = 3 * time.Second
	assumedDiskRate = 100e6
	// minBusyRate is more WAL in a second than an idle server writes.
	minBusyRate = 50e3
)

// workLeft is what clients will wait for once the leader stops.
type workLeft struct {
	writing  time.Duration      // buffers
	draining time.Duration      // WAL to replay or archive
	isBusy   bool               // in a plan: clients are writing
	waits    []string           // the backlogs that are not small yet
	affected collation.Affected // what the next leader will rebuild
}

func (w workLeft) extraTime() time.Duration {
	return max(w.writing+w.draining-usualWork, 0) + w.affected.Sum().RebuildTime()
}

// forecast measures the work that is left. Clients wait for the rest of the blocking backlogs, but not for the others.
func (out *Outage) forecast(ctx context.Context, t *runner.Target, blocking, others []handover.Backlog) error {
	if !t.Check {
		others = nil
	}
	predictions, err := handover.Forecast(ctx, t, slices.Concat(blocking, others)...)
	if err != nil {
		return err
	}
	out.draining, out.waits = 0, nil
	for i, prediction := range predictions {
		if i < len(blocking) {
			out.draining = max(out.draining, prediction.Rest)
		}
		if !prediction.IsSmall {
			out.waits = append(out.waits, prediction.String())
		}
	}
	if !t.Check {
		return nil
	}
	written, err := gauge.Sample(ctx, time.Second/2, func(ctx context.Context) (gauge.Reading, error) {
		rounds.End(ctx)
		n, err := rest.Of(t.Host).Node(ctx, t)
		if end := max(n.WAL.Location, n.WAL.Received); end > 0 {
			return gauge.Reading{What: "WAL", Done: end}, nil
		}
		return gauge.Reading{}, err
	})
	out.writing = time.Duration(written.Rate / assumedDiskRate * float64(dirtyingTime))
	out.isBusy = written.Rate >= minBusyRate
	return err
}

// DescribeWaits returns the end of a plan's line: what the step waits for while clients still write.
func (out *Outage) DescribeWaits() (text string) {
	if len(out.affected) > 0 {
		text = "; the new leader rebuilds " + out.affected.String() + ", whose clients wait"
	}
	if len(out.waits) > 0 {
		text += "; it first waits for the " + strings.Join(out.waits, ", and the ") + ", and is refused unless that shrinks"
	}
	return text
}

// Expected predicts the outage of a "switchover" or "restart" that has been prepared.
func (out *Outage) Expected(ctx context.Context, o *runner.Observer, kind string) time.Duration {
	preset := time.Duration(out.member.Timing.Switchover) * time.Second
	return readHistory(ctx, o, o.View, kind).predict(preset, out.workLeft)
}

// refuseLongOutage checks --max-outage again, now that the work is measured.
func (out *Outage) refuseLongOutage(ctx context.Context, t *runner.Target, kind string) error {
	if t.Check || !t.MaxOutage.IsSet {
		return nil
	}
	refusal := t.MaxOutage.RefuseExcess("the "+kind, out.Expected(ctx, t.Observer, kind))
	if refusal == nil {
		return nil
	}
	const tenth = time.Second / 10
	return refusal.
		Because("a checkpoint takes %s, and the last WAL %s", out.writing.Round(tenth), out.draining.Round(tenth)).
		Next("or run this again when clients write less")
}

// history holds the last outages, the newest first.
type history []pastOutage

// pastOutage is in milliseconds. extra is the part that the work was expected to take.
type pastOutage struct{ total, extra int64 }

// maxHistory is the fewest outages of which the median ignores one.
const maxHistory = 3

func outageKey(v *runner.View, kind string) []byte {
	return []byte("/pgrun/" + v.Cluster + "/outage/" + kind)
}

func readHistory(ctx context.Context, r modules.Reader, v *runner.View, kind string) history {
	kv, isKnown, _ := api.Of(v, r.Get).Get(ctx, outageKey(v, kind)) // without it, the preset counts
	if !isKnown {
		return nil
	}
	return parseHistory(string(kv.Value))
}

// parseHistory reads a list of TOTAL/EXTRA. Releases up to 0.5.0 stored one TOTAL.
func parseHistory(text string) (h history) {
	for field := range strings.FieldsSeq(text) {
		var past pastOutage
		if _, _ = fmt.Sscanf(field, "%d/%d", &past.total, &past.extra); past.total > 0 {
			h = append(h, past)
		}
	}
	return h
}

func (h history) String() string {
	var fields []string
	for _, past := range h[:min(len(h), maxHistory)] {
		fields = append(fields, fmt.Sprintf("%d/%d", past.total, past.extra))
	}
	return strings.Join(fields, " ")
}

// predict takes the lower median of the history, which the preset fills up, so that one slow outage does not count.
func (h history) predict(preset time.Duration, work workLeft) time.Duration {
	if len(h) < 2 {
		h = append(slices.Clone(h), pastOutage{total: preset.Milliseconds()})
	}
	var fixed, extra []time.Duration
	for _, past := range h {
		// The work may have taken less than expected.
		part := max(past.total-past.extra, min(past.total, preset.Milliseconds()/2))
		fixed = append(fixed, time.Duration(part)*time.Millisecond)
		extra = append(extra, time.Duration(past.total-part)*time.Millisecond)
	}
	slices.Sort(fixed)
	slices.Sort(extra)
	median := (len(h) - 1) / 2
	if work.isBusy { // this cluster's disks may be slower than assumed
		return fixed[median] + max(work.extraTime(), extra[median])
	}
	return fixed[median] + work.extraTime()
}

// Remember adds the outage to the history in etcd.
//
// Bounded: it writes one key.
func (out *Outage) Remember(v *runner.View) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		kind := out.outageKind()
		all := append(history{{out.Longest.Milliseconds(), out.extraTime().Milliseconds()}}, readHistory(ctx, h, v, kind)...)
		_, _ = api.Of(v, h.Send).Put(ctx, outageKey(v, kind), []byte(all.String()), 0)
		return nil
	}
	return modules.Func{Name: "record the duration of the write outage",
		Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			if out.Longest == 0 || len(out.affected) > 0 {
				return nil, nil
			}
			return &modules.Change{Summary: out.Longest.Round(time.Millisecond).String(), Waits: true, Apply: apply,
				Label: modules.VerbWait.Of("for etcd to record the duration of the write outage").Internal()}, nil
		}}
}
