// Package pgcodes is the table by which `pgrun status` judges what sessions meet. It assigns each of PostgreSQL's
// classes of SQLSTATE and types of wait event, and each refusal of PgBouncer, either to the application's own business
// or to a fault with its threshold.
package pgcodes

import (
	"time"

	"github.com/pgrun/pgrun/internal/fault"
)

// Verdict is what the table says about an error or a wait. The zero value is the application's own business.
type Verdict struct {
	Fault fault.Code
	// Count is how many errors, or waiting sessions, make it a fault.
	Count int
	// Lasts is how long they must have gone on.
	Lasts time.Duration
}

// IsFault reports whether the error or wait is a fault from its threshold on.
func (v Verdict) IsFault() bool { return v.Fault != "" }
