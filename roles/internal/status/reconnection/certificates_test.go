package reconnection_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgtls"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// certified is a role that has only PostgreSQL's certificate.
type certified struct{}

func (*certified) Validate(*runner.View) {}

func (*certified) Apply(ctx context.Context, t *runner.Target) error {
	return pki.Ensure(ctx, t, "server")
}

func (*certified) Claims(*runner.View) runner.Claims {
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: conf.Certificate, Owner: "root"}}}
}

func newCertifiedMember(t *testing.T) (*fake.Host, *runner.Observer) {
	t.Helper()
	ca, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	h, c := fake.New(), roletest.Cluster{Registry: runner.Registry{
		{Name: "pki", New: pki.New},
		{Name: "server", Group: "postgres", New: func() runner.Role { return &certified{} }, Reads: []string{"pki"}},
	}}
	for _, n := range []string{"1", "2"} {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "db" + n, Address: "10.0.0." + n, Groups: []string{"postgres"},
			Sections: map[string]string{"pki": fmt.Sprintf("{ca_certificate: %q, ca_key: %q}", ca, key)}})
	}
	if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	h.Put(conf.Path, "postgresql: {authentication: {replication: {sslmode: verify-full, sslrootcert: /ca.crt}}}")
	return h, c.Observer(t, "db1", "server", h)
}

// rejecting fails the handshake with db2 until a time.
type rejecting struct {
	modules.Reader
	err   error
	until time.Time
}

func (r rejecting) Get(_ context.Context, request modules.Request) (*modules.Response, error) {
	if strings.HasPrefix(request.URL, pgtls.Scheme+"10.0.0.2:") && time.Now().Before(r.until) {
		return nil, r.err
	}
	return &modules.Response{}, nil
}

func TestPresentedCertificate(t *testing.T) {
	reject := func(err error) error { return &tls.CertificateVerificationError{Err: err} }
	expired := reject(x509.CertificateInvalidError{Reason: x509.Expired, Cert: &x509.Certificate{}})
	for _, c := range []struct {
		err   error
		lasts time.Duration
		want  string
	}{
		{expired, time.Hour, "db2, whose certificate has expired"},
		{reject(x509.UnknownAuthorityError{}), time.Hour, "not from a trusted CA"},
		{reject(x509.HostnameError{Host: "10.0.0.2"}), time.Hour, "not valid for 10.0.0.2"},
		{pgtls.ErrOff, time.Hour, "ssl is off"},
		{expired, 5 * time.Second, "<nil>"}, // site.yml has just renewed it
		{syscall.ECONNREFUSED, time.Hour, "<nil>"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, o := newCertifiedMember(t)
			o.Reader = rejecting{h, c.err, time.Now().Add(c.lasts)}
			err := reconnection.Require(t.Context(), o, o.Group("postgres"), 10*time.Second)
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestExpiredFileCountsOnlyIfReplicasVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, o := newCertifiedMember(t)
		time.Sleep(6 * 365 * 24 * time.Hour)
		if got := reconnection.CheckCertificateFile(t.Context(), o); len(got) != 1 || got[0].Stops != runner.Failover {
			t.Errorf("findings: %+v", got)
		}
		if err := reconnection.Require(t.Context(), o, o.Group("postgres"), 0); !runner.IsRefused(err) {
			t.Errorf("got %v, want a refusal", err)
		}
		h.Put(conf.Path, "postgresql: {}")
		if got := reconnection.CheckCertificateFile(t.Context(), o); len(got) > 0 {
			t.Errorf("without verification: %+v", got)
		}
	})
}
