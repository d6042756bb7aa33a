package gauge

import "time"

// Progress is a reading with its rates.
type Progress struct {
	Reading
	// Rate and Growth are what Done and Total gain in a second. Only a backlog has a Growth.
	Rate, Growth float64
	// IsMeasured is set once the rates are known.
	IsMeasured bool
}

// maxTimeLeft is the longest estimate that is worth showing.
const maxTimeLeft = 365 * 24 * time.Hour

// TimeLeft estimates when the work is done, or the backlog gone. It is unknown without a total or at a standstill.
func (p Progress) TimeLeft() (left time.Duration, isKnown bool) {
	if p.Total == 0 || p.Rate <= p.Growth {
		return 0, false
	}
	seconds := float64(p.Left()) / (p.Rate - p.Growth)
	if seconds > maxTimeLeft.Seconds() {
		return 0, false
	}
	return time.Duration(seconds * float64(time.Second)), true
}

// IsFallingBehind reports whether a backlog grows.
func (p Progress) IsFallingBehind() bool { return p.IsBacklog && p.Growth > p.Rate }

const (
	// The rates are those of the later half of the work, within these bounds. That forgets a slow start, and evens out a
	// gauge that moves in steps of a whole file.
	minWindow = 20 * time.Second
	maxWindow = 10 * time.Minute
)

// Meter derives rates from the readings of one gauge. The zero value is ready for use.
type Meter struct {
	began   time.Time
	last    Reading
	samples []sample
}

type sample struct {
	at          time.Time
	done, total int64
}

// Add records a reading. Other work, or work that starts over, resets the meter.
func (m *Meter) Add(r Reading, at time.Time) Progress {
	isUnstarted := !r.IsBacklog && r.Done == 0
	if m.samples == nil || r.What != m.last.What || r.Unit != m.last.Unit || r.Done < m.samples[0].done || isUnstarted {
		m.began, m.samples = at, nil
	}
	m.last = r
	m.keepSample(sample{at, r.Done, r.Total})
	from := m.samples[0]
	if len(m.samples) == 1 && !r.Began.IsZero() && !r.IsBacklog {
		from = sample{at: r.Began}
	}
	p, seconds := Progress{Reading: r}, at.Sub(from.at).Seconds()
	if seconds <= 0 {
		return p
	}
	p.IsMeasured, p.Rate = true, max(0, float64(r.Done-from.done)/seconds)
	if r.IsBacklog {
		p.Growth = max(0, float64(r.Total-from.total)/seconds)
	}
	return p
}

func (m *Meter) keepSample(s sample) {
	if n := len(m.samples); n == 0 || s.at.Sub(m.samples[n-1].at) >= pollInterval/2 {
		m.samples = append(m.samples, s)
	}
	window := min(max(s.at.Sub(m.began)/2, minWindow), maxWindow)
	for len(m.samples) > 1 && s.at.Sub(m.samples[1].at) >= window {
		m.samples = m.samples[1:]
	}
}
