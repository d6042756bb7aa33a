package pki

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the actions on existing certificates. The services' roles create the certificates.
func (r *Role) Actions() []runner.Action {
	checks := func(*runner.View) bool { return r.On() || r.hasOpenChoice() }
	return append(r.rotationActions(),
		runner.Action{Name: "check", Wanted: checks, Unanimous: true, Do: r.runChecks},
		runner.Action{Name: "status", Show: r.showStatus}, finishAction(),
		runner.Action{Name: "leave", Takes: naming.Departs(), Do: deleteClientKeys},
	)
}

func (r *Role) runChecks(ctx context.Context, t *runner.Target) error {
	if err := r.checkTrust(ctx, t); err != nil {
		return err
	}
	return r.refuseUnmadeChoices(ctx, t)
}

func (r *Role) showStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	s, err := certificateStatus(ctx, o)
	s.AddFindings(append(r.findOpenEtcd(o.View), findUnfinishedMove(ctx, o)...)...)
	s.AddFindings(r.findUnfinishedRotation(ctx, o)...)
	return s, err
}

// findUnfinishedRotation reports a host that has got the next CA from rotate-ca.yml, and still trusts another.
func (r *Role) findUnfinishedRotation(ctx context.Context, o *runner.Observer) []runner.Finding {
	next, _ := parseCertificates(string(r.NextCertificate))
	if len(next) == 0 {
		return nil
	}
	_, trusted, _ := readTrustedCAs(ctx, o.View, o) // findMissingFiles reports it
	current, _ := parseCertificates(string(r.CACertificate))
	hasBegun := slices.ContainsFunc(trusted, next[0].Equal) && !slices.ContainsFunc(current, next[0].Equal)
	trustsOld := slices.ContainsFunc(trusted, func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(next, ca.Equal)
	})
	if !trustsOld || !hasBegun && !exists(ctx, o, FolderOf(o.View).Certificate("next")) {
		return nil
	}
	f := runner.Finding{Code: fault.RotationUnfinished, Kind: runner.FaultCause}
	return []runner.Finding{f.Cure("the replacement of the CA is unfinished, so the old CA is still trusted",
		advice.Say("unless it is running now, ").Run("rotate-ca.yml"))}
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
		end, findings := checkExpiry(ctx, o, c, list[0])
		expiries = append(expiries, expiry{c.Purpose, end})
		s.AddFindings(findings...)
	}
	if len(expiries) > 0 {
		first := slices.MinFunc(expiries, func(a, b expiry) int { return a.at.Compare(b.at) })
		s.AddValues("certificates", strconv.Itoa(len(expiries)), values.Figure("certificates", len(expiries)))
		s.AddValues(details.FactValidUntil, first.at.Format(time.DateOnly),
			values.Field("valid_until", values.FormatTime(first.at)))
		s.AddValues("first to end", first.purpose, values.Field("first_to_expire", first.purpose))
	}
	return s, nil
}

// checkExpiry returns until when a certificate is accepted, and a finding if that is soon. The finding comes up to a
// year ahead, since it is the only warning for a cluster without alerts.
func checkExpiry(ctx context.Context, o *runner.Observer, c runner.Certificate, own *x509.Certificate,
) (time.Time, []runner.Finding) {
	name, cure := "the certificate of "+c.Purpose, advice.Say("to renew the certificate, ").Run("site.yml")
	end, notice := own.NotAfter, min(year, lifetimeOf(own)/reserveDivisor)
	text, _ := o.ReadFile(ctx, FolderOf(o.View).Authority(), modules.MaxFile) // findMissingFiles reports it
	trusted, _ := parseCertificates(string(text))
	if ca := findLimitingCA(own, trusted); ca != nil { // Validate warns of a CA's last year
		name, end, notice = "the CA of "+name, ca.NotAfter, min(year, lifetimeOf(ca))/reserveDivisor
		cure = advice.Say("add a new CA to the inventory (docs/certificates.md#replace-the-ca), then ").Run("rotate-ca.yml")
	}
	if time.Until(end) >= notice {
		return end, nil
	}
	return end, []runner.Finding{describeExpiry(o.View, c, name, end, cure)}
}

// findLimitingCA returns the CA of a certificate's chain that expires first, or nil if all outlast the certificate.
func findLimitingCA(c *x509.Certificate, trusted []*x509.Certificate) (first *x509.Certificate) {
	end := c.NotAfter
	if !slices.ContainsFunc(trusted, func(ca *x509.Certificate) bool { return !ca.NotAfter.After(end) }) {
		return nil
	}
	slices.SortFunc(trusted, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) }) // if renewed
	for range trusted {
		at := slices.IndexFunc(trusted, func(ca *x509.Certificate) bool { return signer{ca: ca}.hasSigned(c) })
		if at < 0 {
			break
		}
		if c = trusted[at]; !c.NotAfter.After(end) {
			first, end = c, c.NotAfter
		}
	}
	return first
}

func describeExpiry(v *runner.View, c runner.Certificate, name string, end time.Time, cure advice.Text,
) runner.Finding {
	date := end.Format(time.DateOnly)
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
	if c.Purpose == "patroni" {
		f.Stops, f.Harm = runner.Failover, "the other hosts reject Patroni of "+v.Host.Name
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
