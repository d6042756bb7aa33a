package diagnosis

import (
	"slices"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

func (v views) hasFinding(host string, code fault.Code, object string) bool {
	return slices.ContainsFunc(v.faults, func(e runner.Event) bool {
		return e.Host == host && e.Finding.Code == code && e.Finding.Object == object
	})
}

// hasExpired reports whether a role's certificate has expired on a host. Whatever state its service is in, the other
// hosts make no new connection to it.
func (v views) hasExpired(role, host string) bool {
	return v.hasFinding(host, fault.CertificateExpired, role)
}

// unlessRejected returns the verdict on a failover, unless certificates rule one out.
func (v views) unlessRejected(verdict runner.Verdict) runner.Verdict {
	if verdict.State == VerdictNo {
		return verdict
	}
	if !slices.ContainsFunc(v.layout.Members, func(host string) bool { return !v.hasExpired(rolePatroni, host) }) {
		return no("the members reject each other")
	}
	view := v.bestView()
	if at := slices.IndexFunc(view.Members, func(m observed.Member) bool { // Patroni does not know, and may choose it
		return m.Name != view.Leader && m.Candidate && (m.Synchronous || !view.Synchronous) &&
			v.hasFinding(m.Name, fault.CertificateRejected, m.Name)
	}); at >= 0 {
		return no("Patroni may promote %s, which no replica would follow", view.Members[at].Name)
	}
	return verdict
}
