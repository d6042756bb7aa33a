// Package handover waits, while clients still write, for the work that would otherwise lengthen a planned outage: WAL
// to receive, replay and archive, and a backup that reads the server.
package handover

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Backlog is work that clients keep adding to. On a busy server it is never gone, so it counts as small once it takes
// no longer than Slack.
type Backlog struct {
	Read  func(context.Context, modules.Reader) (gauge.Reading, error)
	Slack time.Duration
	Floor int64 // so much is small even if it does not move
	// Harm is what would happen without the wait, and Advice what to do about a backlog that does not shrink.
	Harm   string
	Advice advice.Text
}

const (
	pollInterval = 500 * time.Millisecond
	// shrinkTimeout is how long a backlog may fail to shrink. It outlasts a burst of writes, and the 30 s for which a
	// query may hold up replay.
	shrinkTimeout = time.Minute
	// forecastTime is how long Forecast watches.
	forecastTime = 2 * time.Second
)

// Wait returns a step that waits until all backlogs are small at once. It refuses if one does not shrink.
func Wait(name string, backlogs ...Backlog) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := untilSmall(name, backlogs).Check(ctx, r)
		if change != nil {
			change.Unmet = false // it passes by itself
		}
		return change, err
	}}
}

// Gauge: the first backlog that is not small.
func untilSmall(name string, backlogs []Backlog) modules.Until {
	trends := newTrends(backlogs)
	met := func(ctx context.Context, r modules.Reader) (missing string, _ error) {
		for _, t := range trends {
			t.addSample(ctx, r)
			if err := t.refuseUnlessShrinking(ctx); err != nil {
				return "", modules.Hopeless(err)
			}
			switch {
			case t.isSmall() || missing != "":
			case t.unread != nil:
				missing = t.unread.Error()
			default:
				gauge.Report(ctx, t.now.Reading)
				missing = "there is " + t.now.What
			}
		}
		return missing, nil
	}
	return modules.Until{Name: name, Deadline: gauge.Standstill, Every: pollInterval, Met: met}
}

// Prediction is what a plan says about a backlog.
type Prediction struct {
	gauge.Progress

	IsSmall bool
	// Rest is how long the work takes that is left after Wait.
	Rest time.Duration
}

// Forecast measures the backlogs for a moment. It returns at once if they are small.
//
// Bounded: it watches for forecastTime.
func Forecast(ctx context.Context, r modules.Reader, backlogs ...Backlog) (predictions []Prediction, _ error) {
	trends := newTrends(backlogs)
	for began := time.Now(); ; {
		for _, t := range trends {
			if t.addSample(ctx, r); t.unread != nil {
				return nil, t.unread
			}
		}
		if time.Since(began) >= forecastTime || !slices.ContainsFunc(trends, func(t *trend) bool { return !t.isSmall() }) {
			break
		}
		if err := modules.Pause(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
	for _, t := range trends {
		prediction := Prediction{Progress: t.now, IsSmall: t.isSmall()}
		if t.now.Left() > t.Floor {
			prediction.Rest = time.Duration(min(float64(t.now.Left())/t.now.Rate*float64(time.Second), float64(t.Slack)))
		}
		predictions = append(predictions, prediction)
	}
	return predictions, nil
}

// trend is the recent past of a backlog.
type trend struct {
	Backlog

	meter   gauge.Meter
	now     gauge.Progress
	unread  error
	samples []sample
	judged  time.Time // when it was last small, or found to shrink
}

type sample struct {
	gauge.Reading

	at time.Time
}

func newTrends(backlogs []Backlog) []*trend {
	return lists.Map(backlogs, func(b Backlog) *trend { return &trend{Backlog: b, judged: time.Now()} })
}

func (t *trend) addSample(ctx context.Context, r modules.Reader) {
	var reading gauge.Reading
	if reading, t.unread = t.Read(ctx, r); t.unread != nil {
		return
	}
	t.now, t.samples = t.meter.Add(reading, time.Now()), append(t.samples, sample{reading, time.Now()})
	for len(t.samples) > 1 && time.Since(t.samples[1].at) > max(shrinkTimeout, t.Slack) {
		t.samples = t.samples[1:]
	}
}

// findSample returns the newest sample of at least the given age, or else the oldest.
func (t *trend) findSample(age time.Duration) sample {
	for _, s := range slices.Backward(t.samples) {
		if time.Since(s.at) >= age {
			return s
		}
	}
	return t.samples[0]
}

// isSmall reports whether no more is left than was done within the last Slack. A longer average would hide work that
// has just stopped.
func (t *trend) isSmall() bool {
	if t.unread != nil {
		return false
	}
	from := t.findSample(t.Slack)
	done := float64(t.now.Done-from.Done) * float64(t.Slack) / float64(max(time.Since(from.at), t.Slack, 1))
	return t.now.Left() <= max(t.Floor, int64(done))
}

// refuseUnlessShrinking judges once in each shrinkTimeout. A backlog that has passed its peak in that time shrinks.
func (t *trend) refuseUnlessShrinking(ctx context.Context) error {
	period := gauge.Limit(ctx, 2*shrinkTimeout) / 2
	if t.isSmall() {
		t.judged = time.Now()
	}
	if time.Since(t.judged) < period {
		return nil
	}
	t.judged = time.Now()
	if len(t.samples) == 0 || time.Since(t.findSample(0).at) >= period/2 {
		return runner.Refusing("it is unknown how much work is left: %w", t.unread).Next("see `pgrun status`")
	}
	from := t.findSample(period)
	if t.now.Left() < max(from.Left(), t.findSample(period/2).Left()) {
		return nil
	}
	formatRate := func(amount int64) string {
		return t.now.Unit.FormatRate(float64(max(amount, 0)) / max(time.Since(from.at), time.Second).Seconds())
	}
	return runner.Refusing("the %s does not shrink", t.now.What).
		Because("%s. It is %s, and %s are done while %s are added", cmp.Or(t.Harm, "clients would wait for it"),
			t.now.Amount(), formatRate(t.now.Done-from.Done), formatRate(t.now.Total-from.Total)).
		Advise(t.Advice.Or(advice.Format("see `pgrun status`; or run this again when clients write less")))
}
