package reconnection

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/pg/pgtls"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// handshakeTimeout allows for a lost SYN, and for a busy server's fork.
const handshakeTimeout = 5 * time.Second

// HasRejectedCertificate reports whether this host's replication would reject the certificate of any member.
func HasRejectedCertificate(ctx context.Context, o *runner.Observer) bool {
	return len(findRejectedCertificates(ctx, o, o.Group("postgres"))) > 0
}

// findRejectedCertificates verifies what each server presents, with the CAs that this host's replication trusts.
func findRejectedCertificates(ctx context.Context, o *runner.Observer, servers []runner.Peer) []runner.Finding {
	trusted := readTrustedPath(ctx, o)
	if trusted == "" || isRenewalForeseen(ctx, o) {
		return nil
	}
	findings := make([][]runner.Finding, len(servers))
	var group sync.WaitGroup
	for i, p := range servers {
		if p.Name == o.Host.Name {
			findings[i] = CheckCertificateFile(ctx, o)
		}
		if len(findings[i]) == 0 {
			group.Go(func() { findings[i] = checkPresented(ctx, o, p, trusted) })
		}
	}
	group.Wait()
	return slices.Concat(findings...)
}

// readTrustedPath returns the sslrootcert of replication, or "" if no replica verifies a server.
func readTrustedPath(ctx context.Context, o *runner.Observer) string {
	if o.Size("postgres") == 1 && o.Partner().Name == "" {
		return ""
	}
	var own struct {
		PostgreSQL struct {
			Authentication struct {
				Replication struct{ SSLMode, SSLRootCert string }
			}
		}
	}
	text, _ := o.ReadFile(ctx, conf.Path, 0) // a file that cannot be read or parsed is another fault
	_ = yaml.Unmarshal(text, &own)
	if login := own.PostgreSQL.Authentication.Replication; login.SSLMode == conf.Verify {
		return login.SSLRootCert
	}
	return ""
}

// isRenewalForeseen reports, in check mode, whether a real run would have replaced the certificate by now.
func isRenewalForeseen(ctx context.Context, o *runner.Observer) bool {
	now, isCheck := checkmode.Now(o.Reader)
	if !isCheck {
		return false
	}
	present, _ := now.ReadFile(ctx, pki.CertificatePath(conf.Certificate), 0) // a missing file differs too
	foreseen, _ := o.ReadFile(ctx, pki.CertificatePath(conf.Certificate), 0)
	return !slices.Equal(present, foreseen)
}

func checkPresented(ctx context.Context, r modules.Reader, p runner.Peer, trusted string) []runner.Finding {
	published, _ := rest.PublishedBy(p)
	address := netip.AddrPortFrom(p.Address, uint16(published.PostgresPort))
	_, err := r.Get(ctx, modules.Request{
		URL: pgtls.Scheme + address.String(), TLS: modules.TLS{Authority: trusted}, Deadline: handshakeTimeout,
	})
	var f runner.Finding
	switch failed, isRejected := errors.AsType[*tls.CertificateVerificationError](err); {
	case isRejected:
		f = describeRejection(p.Name, explainRejection(failed.Err))
	case errors.Is(err, pgtls.ErrOff):
		f = describeRejection(p.Name, "is not in use, since ssl is off")
	default:
		return nil
	}
	f.Settles = handshakeTimeout // the server may be about to load a renewed certificate
	return []runner.Finding{f}
}

// CheckCertificateFile returns a finding if replicas would reject the certificate that this host's PostgreSQL loads.
// It makes no connection, so a healthy status can afford it.
func CheckCertificateFile(ctx context.Context, o *runner.Observer) []runner.Finding {
	isManaged := func(c runner.Certificate) bool { return c.Purpose == conf.Certificate }
	if !slices.ContainsFunc(o.Host.Certificates(), isManaged) {
		return nil
	}
	chain, _ := o.ReadFile(ctx, pki.CertificatePath(conf.Certificate), 0) // the role pki reports missing files
	trusted, _ := o.ReadFile(ctx, pki.AuthorityPath, 0)
	block, intermediates := pem.Decode(chain)
	if block == nil || len(trusted) == 0 {
		return nil
	}
	options := x509.VerifyOptions{
		DNSName: o.Host.Address.WithZone("").String(), Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(),
	}
	options.Roots.AppendCertsFromPEM(trusted)
	options.Intermediates.AppendCertsFromPEM(intermediates)
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err == nil {
		_, err = certificate.Verify(options)
	}
	if err == nil {
		return nil
	}
	if readTrustedPath(ctx, o) == "" {
		return nil
	}
	return []runner.Finding{describeRejection(o.Host.Name, explainRejection(err))}
}

// explainRejection completes "the certificate".
func explainRejection(err error) string {
	if wrong, is := errors.AsType[x509.HostnameError](err); is {
		return "is not valid for " + wrong.Host
	}
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return "is not from a trusted CA"
	}
	switch invalid, _ := errors.AsType[x509.CertificateInvalidError](err); {
	case invalid.Reason != x509.Expired:
		return "is invalid (" + err.Error() + ")"
	case time.Now().Before(invalid.Cert.NotBefore):
		return "is not valid yet"
	case invalid.Cert.IsCA:
		return "is from an expired CA"
	}
	return "has expired"
}

func describeRejection(server, why string) runner.Finding {
	f := runner.Finding{
		Code: fault.CertificateRejected, Object: server, Hosts: []string{server}, Layer: runner.LayerReplication,
		Stops: runner.Failover, Harm: "no replica would follow " + server,
	}
	cure := advice.Say("to renew the certificates, ").Run("site.yml")
	return f.Cure("replicas would reject "+server+", whose certificate "+why, cure).
		Explain("Replication would not resume after a restart or a change of leader.")
}
