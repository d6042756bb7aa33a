package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/runner"
)

func TestARejectionIsQuotedOnce(t *testing.T) {
	reject := func(host, address string) runner.Event {
		f := runner.Finding{Code: fault.ReplicationRejected}.With("the login is rejected")
		return diagnosis.NewEvent(host, f.Explain("pg_hba.conf rejects %s", address))
	}
	got := newView(Options{}).formatVariant(reject("db3", "10.0.0.3"), reject("db2", "10.0.0.2"))
	if strings.TrimSpace(got) != "Likewise on db3: the login is rejected" {
		t.Error(got)
	}
}
