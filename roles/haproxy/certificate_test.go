package haproxy_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withCA gives a cluster a CA. Its members need not use TLS with each other.
func withCA(t *testing.T, c roletest.Cluster) roletest.Cluster {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	c.Hosts[0].Sections["pki"] = fmt.Sprintf("{ca_certificate: %q, ca_key: %q, members: false}", certificate, key)
	return c
}

// needsCertificate has HAProxy refuse a configuration whose certificate or key is absent.
func needsCertificate(b *balancer) {
	b.Answer(func(modules.Command) (string, error) {
		for _, path := range []string{"/etc/ssl/pgrun/haproxy.crt", "/etc/ssl/pgrun/haproxy.key"} {
			if b.Content(path) == "" {
				return "", fake.Exit(1, path+" is absent")
			}
		}
		return "", nil
	}, "/usr/sbin/haproxy", "-c")
}

func TestANewBalancerHasACertificateFirst(t *testing.T) {
	c, b := withCA(t, newCluster("", "", "", "")), newBalancer()
	needsCertificate(b)
	if steps := applyRole(t, c, b, true); !slices.Contains(steps.Changed(), "file /etc/ssl/pgrun/haproxy.crt") ||
		b.Log() != "" {
		t.Errorf("check mode:\n%s\nand did\n%s", steps, b.Log())
	}
	applyRole(t, c, b, false)
	if stat, err := b.Lstat(t.Context(), "/etc/ssl/pgrun/haproxy.key"); err != nil || !b.secured || stat.Owner != "root" || stat.Mode.Perm() != 0o600 {
		t.Errorf("TLS %t, the key is %+v, %v", b.secured, stat, err)
	}
	if again := applyRole(t, c, b, false).Changed(); len(again) != 0 {
		t.Errorf("a second run changes %q", again)
	}
}

// HAProxy is queried with the scheme that it currently uses: before and after a run that adds a CA, and after one that
// removes it.
func TestARunningBalancerGetsAndLosesTLS(t *testing.T) {
	plain, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, plain, b, false)
	secured := withCA(t, newCluster("", "", "", ""))
	for _, c := range []roletest.Cluster{secured, plain} {
		healthy := func(when string) {
			t.Helper()
			observer := c.Observer(t, "lb1", "haproxy", b)
			if err := c.Action(t, "lb1", "haproxy", "restart").Gate(t.Context(), observer); err != nil {
				t.Errorf("%s: the gate: %v", when, err)
			}
			if s, err := c.Action(t, "lb1", "haproxy", "status").Show(t.Context(), observer); err != nil ||
				len(roletest.Faults(s)) > 0 {
				t.Errorf("%s: the status: %v, %v", when, roletest.Faults(s), err)
			}
		}
		healthy("before the run")
		before := b.Log()
		if steps := applyRole(t, c, b, true); b.Log() != before || strings.Contains(steps.String(), "protocol") {
			t.Errorf("check mode:\n%s\nand did\n%s", steps, strings.TrimPrefix(b.Log(), before))
		}
		applyRole(t, c, b, false)
		if done := strings.TrimPrefix(b.Log(), before); strings.Count(done, "job reload") != 1 || strings.Contains(done, "job restart") {
			t.Errorf("did\n%s", done)
		}
		healthy("after the run")
		if again := applyRole(t, c, b, false).Changed(); len(again) != 0 {
			t.Errorf("a second run changes %q", again)
		}
	}
}

// site.yml reloads HAProxy for a new certificate, and so does rotate-ca.yml.
func TestANewCertificateIsReloaded(t *testing.T) {
	const path = "/etc/ssl/pgrun/haproxy.crt"
	c, b := withCA(t, newCluster("", "", "", "")), newBalancer()
	applyRole(t, c, b, false)
	old := b.Content(path)
	b.Delete(path)
	before := b.Log()
	steps := applyRole(t, c, b, false)
	if got := steps.Changed(); !slices.Equal(got, []string{"file " + path, "service haproxy.service"}) {
		t.Errorf("changed %q", got)
	}
	b.Put(path, old)
	for range 2 {
		runAction(t, c, b, "reload")
	}
	if done := strings.TrimPrefix(b.Log(), before); strings.Count(done, "job reload") != 2 || strings.Contains(done, "job restart") {
		t.Errorf("did\n%s", done)
	}
}

// PostgreSQL clients connect to HAProxy, and with sslmode=verify-full they verify its host's name or address. The
// certificate matches none of these, not even for clients that check the subject.
func TestCertificateCannotImpersonatePostgreSQL(t *testing.T) {
	for section, want := range map[string]string{
		"":                               "https://10.0.0.101:7000",
		"bind: [10.0.9.101, 10.0.9.100]": "https://10.0.9.101:7000",
	} {
		c, b := withCA(t, newCluster(section, "")), newBalancer()
		c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.201", Groups: []string{"monitor"}})
		b.states = "UP"
		c.Patience = 1 // ns: nothing responds at the other address
		_, _ = c.Apply(t, "lb1", "haproxy", b, false)
		block, _ := pem.Decode([]byte(b.Content("/etc/ssl/pgrun/haproxy.crt")))
		if block == nil {
			t.Fatal("there is no certificate")
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(certificate.Subject, certificate.DNSNames, certificate.IPAddresses); got != "CN=haproxy.invalid [haproxy.invalid] []" {
			t.Errorf("%s: it is for %s", section, got)
		}
		view, _ := c.View(t, "lb1", "haproxy")
		if metrics := view.Host.Metrics()[0]; metrics.Address.String() != want || metrics.Certificate != "haproxy.invalid" {
			t.Errorf("%s: %+v, want %s", section, metrics, want)
		}
	}
}
