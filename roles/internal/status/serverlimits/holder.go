package serverlimits

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

type holderKind string

// The kinds of holders, in the order of blame: every later snapshot and slot inherits the age of an open transaction.
const (
	byPrepared holderKind = "prepared"
	bySession  holderKind = "session"
	byFeedback holderKind = "feedback" // of a replica without a slot
	bySlot     holderKind = "slot"
)

// holder is something that may keep vacuum from removing and freezing rows.
type holder struct {
	Kind                  holderKind
	Name                  string // of the prepared transaction, the application or the slot
	Database, Role, State string
	PID                   int
	Started, Began        time.Time // the session, and its transaction
	Age, Seconds          int64
}

func (h holder) duration() time.Duration { return time.Duration(h.Seconds) * time.Second }

func (h holder) describeSession() string {
	return fmt.Sprintf("session %d (role %s, application %q, %s)", h.PID, journald.Clean(h.Role), journald.Clean(h.Name),
		h.State)
}

func (r *report) adviseEnd(h holder) advice.Text {
	session := psql.Session{Login: psql.Login{Server: r.Host}, PID: h.PID, BackendStart: h.Started, XactStart: h.Began}
	return advice.Say("to end that session, ").Add(session.AdviseEnd())
}

// explainHolder names a holder, and says how to end it.
func (r *report) explainHolder(h holder) (name string, end advice.Text) {
	switch h.Kind {
	case byPrepared:
		gid := psql.Literal(h.Name)
		return "the transaction " + journald.Clean(h.Name) + ", prepared " + duration.Rounded(h.duration()) + " ago",
			advice.Say("ask its coordinator whether it needs COMMIT PREPARED; if not, ").
				Add(psql.RunIn(r.Host, h.Database, "ROLLBACK PREPARED "+gid))
	case byFeedback:
		return r.explainFeedback(h.Name)
	case bySlot:
		return r.explainSlot(h)
	case bySession:
	}
	return h.describeSession() + ", whose transaction began " + duration.Rounded(h.duration()) + " ago", r.adviseEnd(h)
}

func (r *report) explainSlot(h holder) (name string, end advice.Text) {
	drop := psql.Run(r.Host, "SELECT pg_catalog.pg_drop_replication_slot('"+h.Name+"')") // only a-z, 0-9 and _
	switch owner := member.SlotOwners(r.View)[h.Name]; {
	case strings.HasPrefix(h.Name, importer.Forward+"_"):
		return "the slot " + h.Name + " of an import",
			advice.Say("let its subscription catch up; or, in the new cluster, finish the import or roll it back")
	case h.PID == 0:
		return "the unused slot " + h.Name,
			advice.Say("start its client; if that is gone for good, or may be resynchronized, ").Add(drop)
	case h.Database != "":
		return "the logical slot " + h.Name,
			advice.Say("have its client confirm what it has read; if it may be resynchronized, stop it and ").Add(drop)
	case owner != "":
		return r.explainFeedback(owner)
	}
	return r.explainFeedback("at the slot " + h.Name)
}

func (r *report) explainFeedback(replica string) (name string, end advice.Text) {
	name = "the hot_standby_feedback of the replica " + journald.Clean(replica)
	for _, peer := range r.Group("postgres") {
		if peer.Name == replica {
			return name, advice.Say("let it catch up if it lags, and drop its stale slots; to end its old transactions, ").
				Add(psql.Run(peer, fmt.Sprint("SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity "+
					"WHERE datid IS NOT NULL AND pg_catalog.age(backend_xmin) OPERATOR(pg_catalog.>=) ", minHolderAge)))
		}
	}
	return name, advice.Say("end the oldest transaction there, or turn that setting off")
}

// maxTransactionTime is that of the alert LongTransaction.
const maxTransactionTime = 6 * time.Hour

// checkTransactions reports a forgotten transaction. One that works, such as a large dump's, is only a note.
func (r *report) checkTransactions() {
	for _, h := range r.state.Holders {
		if h.duration() < maxTransactionTime {
			continue
		}
		name, end := r.explainHolder(h)
		what := "a long transaction on " + r.Host.Name + " may keep vacuum from removing rows"
		if h.Kind == byPrepared || strings.HasPrefix(h.State, "idle") && !strings.HasPrefix(h.Name, "pg_dump") {
			r.addFault(runner.Finding{Code: fault.LongTransaction, Object: r.Host.Name}, what, "It is "+name+".", end)
			return
		}
		r.addNote("transaction", what+": "+name)
	}
}
