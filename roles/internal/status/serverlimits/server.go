package serverlimits

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// checksumFaultTime ends the fault of a page that was repaired in place, since the counter stays.
const checksumFaultTime = 24 * time.Hour

func (r *report) checkChecksums() {
	if r.state.Checksums.Failures == 0 {
		return
	}
	last := time.Unix(r.state.Checksums.Last, 0)
	what := "PostgreSQL on " + r.Host.Name + " has read damaged pages"
	count := fmt.Sprintf("checksum failures: %d, the last at %s", r.state.Checksums.Failures, formatTime(last))
	if time.Since(last) > checksumFaultTime {
		r.addNote("checksums", what+" ("+count+")")
		return
	}
	cure := advice.Say("keep all backups, and check its disk and memory; ")
	switch reinit := advice.Run("reinit.yml", "-e", "host="+r.Host.Name); {
	case len(member.Names(r.View)) == 1:
		cure = cure.Say("only a backup has the pages")
	case r.node.HoldsLock():
		cure = cure.Say("if the other members are intact, ").Run("switchover.yml").Say("; then ").Add(reinit)
	default:
		cure = cure.Say("if the leader is intact, ").Add(reinit)
	}
	r.addFault(runner.Finding{Code: fault.ChecksumFailures, Object: r.Host.Name}, what,
		"pg_stat_database has "+count+".", cure)
}

// checkCollations compares versions itself: PostgreSQL's function for that fails if a locale is missing.
func (r *report) checkCollations(ctx context.Context) {
	sorted := slices.DeleteFunc(slices.Clone(r.state.Databases), func(d database) bool {
		return d.Glibc == "" || d.Closed || d.isInvalid()
	})
	if len(sorted) == 0 {
		return
	}
	installed, err := collation.ReadGlibc(ctx, r)
	if err != nil {
		r.addNote("collation", "the version of glibc on "+r.Host.Name+" was not read: "+err.Error())
		return
	}
	if sorted = slices.DeleteFunc(sorted, func(d database) bool { return d.Glibc == installed }); len(sorted) == 0 {
		return
	}
	d, name := sorted[0], quote.Identifier(sorted[0].Name)
	r.addFault(runner.Finding{Code: fault.CollationMismatch, Object: d.Name},
		journald.Clean(fmt.Sprintf("%s was indexed with glibc %s, but %s has %s", nameDatabase(d.Name), d.Glibc,
			r.Host.Name, installed)),
		fmt.Sprintf("The %s. Databases that differ: %d.", collation.Harm, len(sorted)),
		advice.Say("once all members have the same glibc, and its tables may be locked, ").
			Add(psql.RunIn(r.Host, d.Name, "REINDEX DATABASE "+name)).Say("; if that succeeds, ").
			Add(psql.RunIn(r.Host, d.Name, "ALTER DATABASE "+name+" REFRESH COLLATION VERSION")))
}

// checkCertificate covers a certificate of postgres.parameters. The role pki reports those that pgrun issues.
func (r *report) checkCertificate(ctx context.Context) {
	file := r.state.Certificate
	if settings, _ := r.section.Settings(); file == "" || settings["ssl_cert_file"] != file {
		return
	}
	if !path.IsAbs(file) {
		file = path.Join(member.Server(r.View).Data, file)
	}
	// It is often a link, which only the server's user should follow.
	read, err := r.Query(ctx, modules.Command{Argv: []string{"head", "-c", "65536", file}, User: pgusers.Superuser})
	if err != nil {
		r.addNote("certificate", journald.Clean(file+" on "+r.Host.Name+" was not read: "+err.Error()))
		return
	}
	certificate := parseCertificate(read.Stdout)
	if certificate == nil { // OpenSSL knows more formats
		return
	}
	end := certificate.NotAfter
	cure := advice.Say("replace the file, then ").Add(psql.Run(r.Host, "SELECT pg_catalog.pg_reload_conf()"))
	switch left := time.Until(end); {
	case left < 0:
		r.addFault(newRefusal(fault.CertificateExpired, file, "clients that verify the server cannot connect"),
			"the certificate "+file+" expired at "+formatTime(end), "", cure)
	case left < min(expiryNote, end.Sub(certificate.NotBefore)/12): // as the alert CertificateEnds
		r.addFault(runner.Finding{Code: fault.CertificateExpiring, Object: file},
			"the certificate "+file+" expires at "+formatTime(end), "", cure)
	}
}

// parseCertificate returns the first certificate of a file that may begin with its key, or nil.
func parseCertificate(text []byte) *x509.Certificate {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			return certificate
		}
	}
	return nil
}

// noteSlots has no faults: a bulk load fills any slot for a while, and a lost slot that the cluster needs is one
// elsewhere.
func (r *report) noteSlots() {
	for _, s := range r.state.Slots {
		switch name := "the slot " + s.Name + " on " + r.Host.Name; {
		case s.Lost:
			r.addNote("slot", name+" has lost its WAL")
		case s.Retained > max(s.Left, 0):
			r.addNote("slot", name+" retains "+gauge.Bytes.Format(s.Retained)+" of WAL, since its client is gone or far behind")
		}
	}
}

// noteWatchdog has no fault, since Patroni opens the device only a while after a pause.
func (r *report) noteWatchdog(ctx context.Context, device watchdog.Asked) {
	if r.node.Pause || device.Identity(ctx, r) == "" {
		return
	}
	isArmed, err := device.Armed(ctx, r)
	if err != nil {
		r.addNote("watchdog", "the watchdog of "+r.Host.Name+" was not read: "+err.Error())
	} else if !isArmed {
		r.addNote("watchdog", "the leader "+r.Host.Name+" runs without its watchdog, so it keeps accepting writes if "+
			"Patroni hangs; site.yml reports why")
	}
}

// The thresholds of the alerts ConnectionsNearLimit and ClockOff.
const (
	maxConnectionPercent = 85
	maxClockSeconds      = 3
)

func (r *report) noteServer() {
	s := r.state
	if 100*s.Sessions > maxConnectionPercent*s.MaxConnections {
		r.addNote("connections", fmt.Sprintf("%d of the %d connections of %s are in use", s.Sessions, s.MaxConnections,
			r.Host.Name))
	}
	if len(s.Off) > 0 {
		r.addNote("settings", "PostgreSQL on "+r.Host.Name+" runs without "+strings.Join(s.Off, ", "))
	}
	if off := math.Abs(s.ClockAhead); off > maxClockSeconds {
		r.addNote("clock", fmt.Sprintf("the clocks of %s and its upstream server differ by %.0f s, or WAL takes that long "+
			"to arrive", r.Host.Name, off))
	}
}
