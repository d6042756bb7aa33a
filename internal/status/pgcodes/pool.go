package pgcodes

import (
	"strings"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// PoolCause is a feature that a pool in transaction mode lacks. Read-only sessions are a fault with or without a
// pool: see LookupError.
type PoolCause int

// The causes, the most harmful first.
const (
	NotByPool PoolCause = iota
	// HiddenRelation is a search_path of another client, or a temporary table of another connection.
	HiddenRelation
	ForeignRole
	LeftTempTable
	HeldCursor
	CachedPlan
	// PreparedStatement is made by PREPARE, or is an unnamed one that a driver executes in a later transaction.
	PreparedStatement
	// ForeignTimeout cannot be told from a timeout that the client has set for itself.
	ForeignTimeout
)

// LookupPoolCause returns how a pool could have caused an error.
func LookupPoolCause(m hostlog.Message) PoolCause {
	// A function may have its own search_path and role. A FROM clause that lacks a table has the code 42P01 too.
	if m.Severity != "ERROR" || m.User == "" || m.Context != "" || strings.Contains(m.Text, "FROM") {
		return NotByPool
	}
	return lookupPoolState(m)
}

func lookupPoolState(m hostlog.Message) PoolCause {
	switch m.State {
	case "42P01":
		return HiddenRelation
	case "42501":
		return ForeignRole
	case "42P07":
		return LeftTempTable
	case "34000", "42P03":
		return HeldCursor
	case "0A000":
		if strings.HasPrefix(m.Text, "cached plan must not") {
			return CachedPlan
		}
	case "26000", "42P05":
		return PreparedStatement
	case "08P01":
		if strings.HasPrefix(m.Text, "bind message") {
			return PreparedStatement
		}
	case "57014", "55P03":
		if strings.HasSuffix(m.Text, " timeout") {
			return ForeignTimeout
		}
	}
	return NotByPool
}
