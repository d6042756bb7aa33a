package pki

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/details"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the actions on existing certificates. The services' roles create the certificates.
func (r *Role) Actions() []runner.Action {
	on := func(*runner.View) bool { return r.On() }
	return append(r.rotationActions(),
		runner.Action{Name: "check", Wanted: on, Unanimous: true, Do: r.checkTrust},
		runner.Action{Name: "status", Show: certificateStatus},
		runner.Action{Name: "leave", Takes: naming.Departs(), Do: deleteClientKeys},
	)
}

// certificateStatus reports how many certificates this host has and which expires first. A certificate that is overdue
// for renewal is a fault.
func certificateStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	var s runner.Status
	var expiries []expiry
	for _, c := range o.Host.Certificates() {
		text, err := o.ReadFile(ctx, FolderOf(o.View).Certificate(c.Purpose), modules.MaxFile)
		if errors.Is(err, fs.ErrNotExist) {
			s.AddFindings(describeMissing(c.Purpose, c.Purpose+" has no certificate yet"))
			continue
		}
		if err != nil {
			return s, err
		}
		list, err := parseCertificates(string(text))
		if err != nil {
			return s, fmt.Errorf("%s %w", FolderOf(o.View).Certificate(c.Purpose), err)
		}
		s.AddFindings(findMissingFiles(ctx, o, c.Purpose)...)
		end := list[0].NotAfter
		expiries = append(expiries, expiry{c.Purpose, end})
		if time.Until(end) >= min(lifetime, end.Sub(list[0].NotBefore))/reserveDivisor {
			continue
		}
		cure := advice.Say("to renew the certificate, ").Run("site.yml")
		if authority, err := parseCertificates(string(runner.Section[*Role](o.View).CACertificate)); err == nil &&
			!authority[0].NotAfter.After(end) {
			cure = advice.Say("replace the CA, which expires on the same date")
		}
		s.AddFindings(describeExpiry(o.View, c, end, cure))
	}
	if len(expiries) > 0 {
		first := slices.MinFunc(expiries, func(a, b expiry) int { return a.at.Compare(b.at) })
		s.Add("certificates", strconv.Itoa(len(expiries)))
		s.Add(details.FactValidUntil, first.at.Format(time.DateOnly))
		s.Add("first to end", first.purpose)
	}
	return s, nil
}

func describeExpiry(v *runner.View, c runner.Certificate, end time.Time, cure advice.Advice) runner.Finding {
	name, date := "the certificate of "+c.Purpose, end.Format(time.DateOnly)
	if time.Now().Before(end) {
		return runner.Finding{Code: fault.CertificateExpiring, Object: c.Purpose}.Cure(name+" expires on "+date, cure)
	}
	f := runner.Finding{Code: fault.CertificateExpired, Object: c.Purpose, Layer: runner.LayerMachine}
	what := name + " expired on " + date
	if c.Through != "" { // the database's clients see it
		f.Hinders, f.Harm = runner.Writes, "clients that verify the server cannot connect"
		if v.Host.In("postgres") { // the port for reads does not lead through a pooler elsewhere
			f.Hinders |= runner.Reads
		}
		return f.Cure(what, cure).Explain("Until it is renewed, clients that verify the server are refused.")
	}
	return f.Cure(what, cure)
}

func describeMissing(object, what string) runner.Finding {
	f := runner.Finding{Code: fault.CertificateMissing, Object: object, Layer: runner.LayerMachine}
	return f.Cure(what, advice.Run("site.yml"))
}

// findMissingFiles reports a certificate that lacks its key or the CA.
func findMissingFiles(ctx context.Context, o *runner.Observer, purpose string) (faults []runner.Finding) {
	files := FolderOf(o.View).TLS(purpose)
	for _, path := range []string{files.Key, files.Authority} {
		if _, err := o.Lstat(ctx, path); errors.Is(err, fs.ErrNotExist) {
			faults = append(faults, describeMissing(path, path+" is missing"))
		}
	}
	return faults
}

// expiry is the expiry time of the certificate for a purpose.
type expiry struct {
	purpose string
	at      time.Time
}

// warnShortLifetime warns if an external CA issued a certificate with a much shorter lifetime than pgrun would have.
// The warning states when site.yml must run to renew it.
func (w certSpec) warnShortLifetime(t *runner.Target, signed []byte) {
	list, err := parseCertificates(string(signed))
	if err != nil {
		return
	}
	usual, then, long := lifetime, "clients then reject it", "a year"
	if w.Client {
		usual, then, long = memberLifetime, "members then reject each other, so the cluster has no leader",
			"five years (43800h)"
	}
	end := list[0].NotAfter
	if good := end.Sub(list[0].NotBefore); good < usual/2 {
		t.Warn("the certificate for %s expires on %s UTC, and %s. site.yml renews it only after %s: run site.yml between "+
			"these two dates, or have the CA issue certificates that are valid for %s",
			w.Purpose, end.UTC().Format(time.DateTime), then, end.Add(-good/3).UTC().Format(time.DateTime), long)
	}
}
