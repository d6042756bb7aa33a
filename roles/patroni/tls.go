package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// neededCertificates returns the certificates that PostgreSQL and Patroni need on this host.
func neededCertificates(v *runner.View) []runner.Certificate {
	var list []runner.Certificate
	if usesManagedCert(v) {
		list = append(list, runner.Certificate{Purpose: conf.Certificate, Owner: pgusers.Superuser,
			Through: runner.DoorWrites})
	}
	if runner.Section[*pki.Role](v).Between() {
		list = append(list, runner.Certificate{Purpose: Name, Owner: pgusers.Superuser, Client: true})
	}
	return list
}

// usesManagedCert reports whether PostgreSQL presents a certificate issued by pgrun. It returns false if
// postgres.parameters has its own TLS settings.
func usesManagedCert(v *runner.View) bool {
	if !runner.Section[*pki.Role](v).On() {
		return false
	}
	set, _ := postgresSection(v).Settings()
	for _, name := range []string{"ssl", "ssl_cert_file", "ssl_key_file"} {
		if _, own := set[name]; own {
			return false
		}
	}
	return true
}

// explainUnmetTLS returns why no client could connect although TLS is required, or "".
func explainUnmetTLS(v *runner.View) string {
	if usesManagedCert(v) || !runner.Section[*pki.Role](v).RequiresTLS() {
		return ""
	}
	set, _ := postgresSection(v).Settings()
	switch ssl, given := set["ssl"]; {
	case !given: // PostgreSQL's default is off
		return "pki.required accepts only TLS clients, but postgres.parameters has a certificate without turning " +
			"TLS on: add \"ssl: on\" to postgres.parameters"
	case rest.Meaning(ssl) == "off":
		return "pki.required accepts only TLS clients, but postgres.parameters.ssl is off: remove that setting, " +
			"or set pki.required to false"
	}
	return ""
}

// validateTLS leaves an omitted pki.required to refuseUnmetTLS, since a running cluster may not have the default.
func validateTLS(v *runner.View) {
	if why := explainUnmetTLS(v); why != "" && runner.Section[*pki.Role](v).Required != nil {
		v.Problem("", "%s", why)
	}
}

func refuseUnmetTLS(_ context.Context, t *runner.Target) error {
	if why := explainUnmetTLS(t.View); why != "" {
		return runner.Refusing("%s", why)
	}
	return nil
}

// refuseLostTLS refuses to turn TLS off just because the pki section is missing. The operator may have forgotten to
// pass the inventory file with that section. Clients that require TLS would be locked out, and others would continue
// unencrypted.
func (own installedConfig) refuseLostTLS(_ context.Context, t *runner.Target) error {
	if own.PostgreSQL.Parameters["ssl_cert_file"] != pki.CertificatePath(conf.Certificate) || usesManagedCert(t.View) {
		return nil
	}
	if set, _ := postgresSection(t.View).Settings(); set["ssl"] != "" {
		return nil
	}
	return runner.Refusing("PostgreSQL would lose TLS").
		Because("its certificate comes from the pki section, but the inventory no longer turns TLS on").
		Next("restore the pki section as it was").
		Next("or, to use a certificate of your own, add \"ssl: on\" to postgres.parameters").
		Next("or, to turn TLS off, add \"ssl: off\" to postgres.parameters")
}

// setInternalTLS sets Patroni's trusted CA and the certificate that Patroni presents to etcd and to REST API clients.
// The API does not request client certificates, because Patroni would accept a certificate in place of the password.
func (f *configFile) setInternalTLS(v *runner.View, staysPlain bool) {
	if !runner.Section[*pki.Role](v).Between() {
		return
	}
	// A member that stays plain needs these too, to reach those that have moved.
	f.RestAPI.Authority = pki.AuthorityPath
	f.Etcd3.Certificate, f.Etcd3.Key, f.Etcd3.Authority = pki.CertificatePath(Name), pki.KeyPath(Name), pki.AuthorityPath
	if staysPlain {
		f.Etcd3.Protocol = "http"
		return
	}
	f.RestAPI.Certificate, f.RestAPI.Key = pki.CertificatePath(Name), pki.KeyPath(Name)
}

// usesClientCA reports whether pgrun sets ssl_ca_file. It does so only for a rule that needs it: the server then
// requests a certificate from every client, and rejects one from another CA even where a password would do.
func usesClientCA(v *runner.View) bool {
	set, _ := postgresSection(v).Settings()
	policy := logins.Of(v)
	return policy.NeedsCA() && set["ssl_ca_file"] == "" && (policy.ClientCA != "" || runner.Section[*pki.Role](v).On())
}

// ensureClientCA writes the certificates with which PostgreSQL verifies clients, and poolers on balancers.
func ensureClientCA(ctx context.Context, t *runner.Target) error {
	if !usesClientCA(t.View) {
		return nil
	}
	bundle := string(postgresSection(t.View).ClientCA)
	if bundle == "" {
		trusted, err := t.ReadFile(ctx, pki.AuthorityPath, 0) // unlike the inventory, it follows each step of a rotation
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		bundle = cmp.Or(string(trusted), runner.Section[*pki.Role](t.View).Authority())
	}
	bundle = strings.TrimSpace(bundle) + "\n"
	// It is trusted even without a cert rule, since a pooler keeps presenting it until its own play has run.
	if pooling.InFront(t.View) {
		certificate, _, err := logins.DeriveCertificate(t.Cluster, runner.Section[*pgbouncer.Role](t.View).Password)
		if err != nil {
			return err
		}
		bundle += certificate
	}
	return t.Ensure(ctx, modules.Directory{Path: path.Dir(logins.ServerCAPath), Attributes: modules.Root(0o755)},
		modules.File{Path: logins.ServerCAPath, Content: bundle,
			Attributes: modules.Attributes{Owner: "root", Group: pgusers.Superuser, Mode: 0o640}})
}

// setServerTLS adds this host's certificate and the clients' CA to the member's local PostgreSQL configuration.
func setServerTLS(local map[string]string, v *runner.View) {
	if usesClientCA(v) {
		local["ssl_ca_file"] = logins.ServerCAPath
	}
	if !usesManagedCert(v) {
		return
	}
	local["ssl"] = "on"
	local["ssl_cert_file"], local["ssl_key_file"] = pki.CertificatePath(conf.Certificate), pki.KeyPath(conf.Certificate)
	if set, _ := postgresSection(v).Settings(); set["ssl_min_protocol_version"] == "" {
		local["ssl_min_protocol_version"] = "TLSv1.2"
	}
}

// upstreamLogin returns the credentials with which Patroni and PostgreSQL log in to the upstream server.
func (r *run) upstreamLogin(user string, password config.Secret) credentials {
	c := credentials{Username: user, Password: quotedString(password.Reveal())}
	if r.verifies {
		// The host name can be verified: each server's certificate lists the address that Patroni advertises.
		c.SSLMode, c.Authority = conf.Verify, pki.AuthorityPath
	}
	return c
}

// allHaveCerts reports whether every server has a certificate from the cluster's CA. A certificate set in
// postgres.parameters does not count, because its issuer is unknown.
func allHaveCerts(v *runner.View) bool {
	return runner.Section[*pki.Role](v).On() && !slices.ContainsFunc(v.Group("postgres"), func(p runner.Peer) bool {
		return !slices.ContainsFunc(p.Certificates(),
			func(c runner.Certificate) bool { return c.Purpose == conf.Certificate })
	})
}

// refuseUncertified allows server certificates to be removed only if the run includes every member. An excluded member
// would keep verifying its upstream server's certificate and could no longer connect.
func (own installedConfig) refuseUncertified(_ context.Context, t *runner.Target) error {
	if !own.Verifies() || allHaveCerts(t.View) {
		return nil
	}
	missing := t.Unreached(t.Group("postgres"))
	if len(missing) == 0 {
		return nil
	}
	return runner.Refusing("this run does not reach %s, which would stop replicating", strings.Join(missing, ", ")).
		Because("replicas verify their upstream server, but with this inventory at least one server has no " +
			"certificate from the cluster's CA").
		Next("check the pki section, and ssl_cert_file in postgres.parameters").
		Next("if the change is intended, run site.yml on all hosts at once")
}

// enableVerification makes a running member start verifying its upstream server. The change forces a reconnect, and
// commits may block if the reconnect fails. Any server may become the upstream, so verification is enabled only once
// all servers present their certificates.
func (r *run) enableVerification(ctx context.Context, t *runner.Target) error {
	own, err := conf.Read(ctx, t)
	if err != nil || own.Verifies() || !allHaveCerts(t.View) || r.adopting { // Apply already reported any error
		return nil
	}
	for _, p := range t.Group("postgres") {
		shows, err := hasValidCert(ctx, t, member.Server(t.View), p, pki.AuthorityPath)
		switch {
		case err != nil:
			return err
		case !shows && !t.Check:
			t.Warn("PostgreSQL of %s does not present its certificate yet, so replicas do not verify their upstream server. "+
				"When it presents the certificate, run `pgrun site.yml`", p.Name)
		}
		if !shows {
			return nil
		}
	}
	r.verifies, r.identity, r.staysPlain = true, r.watchdogSpec().Identity(ctx, t), staysPlain(ctx, t.Observer)
	content, err := r.buildConfig(ctx, t)
	if err != nil {
		return err
	}
	return r.newGuard(t.View).Ensure(ctx, t, program.Install(), conf.Step(content))
}

// hasValidCert reports whether a host's server presents a certificate that covers its address and is signed by a CA in
// the given file. It does not log in.
func hasValidCert(
	ctx context.Context, r modules.Reader, with postgres.Server, p runner.Peer, caFile string,
) (bool, error) {
	known, ok := rest.PublishedBy(p)
	if !ok {
		return false, fmt.Errorf("the PostgreSQL address of host %s is unknown", p.Name)
	}
	where := fmt.Sprintf("host=%s port=%d user=%s dbname=postgres sslmode=%s sslrootcert=%s", p.Address,
		known.PostgresPort, pgusers.Probe, conf.Verify, caFile)
	return member.Answers(ctx, r, with, "--dbname="+where)
}

// runReload makes Patroni and PostgreSQL reload their certificates. During a CA rotation it waits until both present
// the new certificates. Patroni reloads only in its next HA loop, so without the wait the next step could remove the
// old CA too early.
//
// Bounded: a reload takes one HA loop.
func (r *Role) runReload(ctx context.Context, t *runner.Target) error {
	if err := ensureClientCA(ctx, t); err != nil {
		return err
	}
	if err := r.newGuard(t.View).Ensure(ctx, t); err != nil || t.Check {
		return err
	}
	if next, err := modules.Lookup(ctx, t, pki.NextPath); next == nil {
		return err
	}
	wait := modules.Until{Name: "the new certificates are in use", Deadline: 2 * time.Minute,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			return r.findOldCert(ctx, reader, t.Observer)
		}}
	return t.Ensure(ctx, r.asMember().WakeSelfWhileWaiting(t.View, wait))
}

// findOldCert returns which service on this host does not yet present a certificate from the new CA, or "".
func (r *Role) findOldCert(ctx context.Context, reader modules.Reader, o *runner.Observer) (string, error) {
	if api := r.asMember().Address(o.View, o.Host.Address); api.Scheme == "https" {
		known := pki.TLS(api)
		known.Authority = pki.NextPath
		if _, err := reader.Get(ctx, modules.Request{URL: api.URL("/liveness"), Deadline: rest.Deadline,
			TLS: known}); err != nil {
			return fmt.Sprintf("Patroni's REST API: %v", err), nil
		}
	}
	if !usesManagedCert(o.View) {
		return "", nil
	}
	if shows, err := hasValidCert(ctx, reader, member.Server(o.View), o.Host, pki.NextPath); err != nil || shows {
		return "", err
	}
	return "PostgreSQL still presents the old certificate, or does not respond", nil
}
