// Package client uses a cluster's published endpoint like an application and records which rows the database
// acknowledged, and when. Every acknowledged row must exist afterwards. The write downtime is the longest gap between
// two acknowledgements. Every load is limited in duration and row count.
package client

import (
	"slices"
	"time"
)

// Ledger is the record of one writer. IDs start at 1, and each is retried until the database acknowledges it.
type Ledger struct {
	acked    []ack
	tried    int64 // the highest ID sent so far
	Errors   int   // attempts that failed, and were repeated
	ReadOnly int   // failures because the server was read-only (SQLSTATE 25006)
	Last     error // the last such failure

	gaveUp time.Time // when the writer was stopped, if a row was still waiting
}

type ack struct {
	id int64
	at time.Time // carries the monotonic clock
}

func (l *Ledger) recordAttempt(id int64) { l.tried = max(l.tried, id) }

func (l *Ledger) recordAck(id int64, at time.Time) { l.acked = append(l.acked, ack{id, at}) }

// Acked returns the number of acknowledged rows.
func (l *Ledger) Acked() int { return len(l.acked) }

// LastBefore returns the ID of the last row acknowledged before a given time, or 0.
func (l *Ledger) LastBefore(moment time.Time) (id int64) {
	for _, a := range l.acked {
		if a.at.Before(moment) {
			id = max(id, a.id)
		}
	}
	return id
}

// Unknown returns the number of rows that were sent but never acknowledged. They may or may not exist.
func (l *Ledger) Unknown() int { return int(l.tried) - len(l.acked) }

// Gap is a period without an acknowledgement.
type Gap struct {
	From, To time.Time
}

// Length returns the duration of the gap.
func (g Gap) Length() time.Duration { return g.To.Sub(g.From) }

// Longest is the longest gap between two acknowledged rows, or after the last one if writes never resumed.
func (l *Ledger) Longest() Gap {
	var longest Gap
	if len(l.acked) > 0 && !l.gaveUp.IsZero() {
		longest = Gap{l.acked[len(l.acked)-1].at, l.gaveUp}
	}
	for i := 1; i < len(l.acked); i++ {
		if gap := (Gap{l.acked[i-1].at, l.acked[i].at}); gap.Length() > longest.Length() {
			longest = gap
		}
	}
	return longest
}

// Verdict is the result of comparing the ledger with the table.
type Verdict struct {
	Lost       []int64 // acknowledged but missing
	Duplicates []int64 // present more than once
	Foreign    []int64 // present but never sent
}

// Clean reports whether the table matches the ledger.
func (v Verdict) Clean() bool { return len(v.Lost)+len(v.Duplicates)+len(v.Foreign) == 0 }

// Judge compares the ledger with the IDs in the table.
func (l *Ledger) Judge(rows []int64) Verdict {
	var v Verdict
	times := map[int64]int{}
	for _, id := range rows {
		times[id]++
		switch {
		case times[id] == 2:
			v.Duplicates = append(v.Duplicates, id)
		case id < 1 || id > l.tried:
			v.Foreign = append(v.Foreign, id)
		}
	}
	for _, a := range l.acked {
		if times[a.id] == 0 {
			v.Lost = append(v.Lost, a.id)
		}
	}
	slices.Sort(v.Lost)
	return v
}
