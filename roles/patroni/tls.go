package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// certificates are those that this host needs: PostgreSQL's and Patroni's.
func certificates(v *runner.View) []runner.Certificate {
	var list []runner.Certificate
	if shown(v) {
		list = append(list, runner.Certificate{Purpose: conf.Certificate, Owner: postgres.Superuser, Through: runner.DoorWrites})
	}
	if runner.Section[*pki.Role](v).Between() {
		list = append(list, runner.Certificate{Purpose: Name, Owner: postgres.Superuser, Client: true})
	}
	return list
}

// shown reports whether PostgreSQL shows a certificate that pgrun makes: the section
// postgres may decide about TLS itself.
func shown(v *runner.View) bool {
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

// validateTLS reports a server that nobody could connect to.
func validateTLS(v *runner.View) {
	if shown(v) || runner.Section[*pki.Role](v).HostRule() != "hostssl" {
		return
	}
	set, _ := postgresSection(v).Settings()
	switch ssl, given := set["ssl"]; {
	case !given: // PostgreSQL's default is off
		v.Problem("", "pki.required lets clients in only with TLS, and postgres.parameters has a certificate without turning TLS on: write ssl: on there too")
	case rest.Meaning(ssl) == "off":
		v.Problem("", "pki.required lets clients in only with TLS, and postgres.parameters.ssl is off: leave one of them out")
	}
}

// refuseLostTLS refuses to turn TLS off because the section pki is missing: it may be in a file
// that somebody forgot to name. Clients that insist on TLS would no longer get in, and others
// would go on unencrypted.
func (own installed) refuseLostTLS(_ context.Context, t *runner.Target) error {
	if own.PostgreSQL.Parameters["ssl_cert_file"] != pki.CertificatePath(conf.Certificate) || shown(t.View) {
		return nil
	}
	if set, _ := postgresSection(t.View).Settings(); set["ssl"] != "" {
		return nil
	}
	return runner.Refusing("PostgreSQL would lose TLS").
		Because("it uses a certificate of the section pki, and the inventory no longer turns TLS on").
		Next("restore the section pki as it was").
		Next("or, to use a certificate of your own, add ssl: on to postgres.parameters").
		Next("or, to turn TLS off, write ssl: off there")
}

// between sets how Patroni shows who it is, to etcd and to those who ask its REST API,
// and by whom it knows them. The API asks for no certificate: Patroni would take one in
// place of the password.
func (f *file) between(v *runner.View) {
	if !runner.Section[*pki.Role](v).Between() {
		return
	}
	f.RestAPI.Certificate, f.RestAPI.Key, f.RestAPI.Authority = pki.CertificatePath(Name), pki.KeyPath(Name), pki.AuthorityPath
	f.Etcd3.Certificate, f.Etcd3.Key, f.Etcd3.Authority = pki.CertificatePath(Name), pki.KeyPath(Name), pki.AuthorityPath
}

// tls sets in a member's own configuration how PostgreSQL shows the certificate of this
// host. ssl_ca_file is not set: with it the server would ask clients for certificates,
// and turn away those who have one of another authority.
func tls(local map[string]string, v *runner.View) {
	if !shown(v) {
		return
	}
	local["ssl"] = "on"
	local["ssl_cert_file"], local["ssl_key_file"] = pki.CertificatePath(conf.Certificate), pki.KeyPath(conf.Certificate)
	if set, _ := postgresSection(v).Settings(); set["ssl_min_protocol_version"] == "" {
		local["ssl_min_protocol_version"] = "TLSv1.2"
	}
}

// leader returns how Patroni and PostgreSQL log in to the server from which they copy. They
// connect to the address that Patroni announces for it, which is in its certificate.
func (r *Role) leader(user string, password config.Secret) credentials {
	c := credentials{Username: user, Password: quoted(password.Reveal())}
	if r.verifies {
		c.SSLMode, c.Authority = conf.Verify, pki.AuthorityPath
	}
	return c
}

// certified reports whether every server of the cluster has a certificate of the
// cluster's authority. Who signed one that the section postgres names is not known.
func certified(v *runner.View) bool {
	return runner.Section[*pki.Role](v).On() && !slices.ContainsFunc(v.Group("postgres"), func(p runner.Peer) bool {
		return !slices.ContainsFunc(p.Certificates(),
			func(c runner.Certificate) bool { return c.Purpose == conf.Certificate })
	})
}

// refuseUncertified refuses to take certificates away while a member is not in the run. It
// would go on verifying the server from which it copies, and could no longer connect to it.
func (own installed) refuseUncertified(_ context.Context, t *runner.Target) error {
	if !own.Verifies() || certified(t.View) {
		return nil
	}
	missing := t.Unreached(t.Group("postgres"))
	if len(missing) == 0 {
		return nil
	}
	return runner.Refusing("replicas verify the server from which they copy, and with this inventory some server has no "+
		"certificate of the cluster's authority (pki, or ssl_cert_file in postgres.parameters)").
		Because("this run does not reach %s, which would stop replicating", strings.Join(missing, ", ")).
		Next("run site.yml on all hosts at once")
}

// verifyServers has a running member verify the servers from which it copies, once all of them
// show their certificates: any of them may lead next, and a commit may wait for this member.
// The member connects to the leader anew.
func (r *Role) verifyServers(ctx context.Context, t *runner.Target) error {
	own, err := conf.Read(ctx, t)
	if err != nil || own.Verifies() || !certified(t.View) || r.adopting { // Apply has reported an error
		return nil
	}
	for _, p := range t.Group("postgres") {
		shows, err := proves(ctx, t, member.Server(t.View), p, pki.AuthorityPath)
		switch {
		case err != nil:
			return err
		case !shows && !t.Check:
			t.Warn("PostgreSQL of %s does not show its certificate yet, so replicas do not verify the server from which they "+
				"copy: run site.yml again when it does", p.Name)
		}
		if !shows {
			return nil
		}
	}
	r.verifies, r.identity = true, r.fence().Identity(ctx, t)
	content, err := r.configuration(ctx, t)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, program.Install(), conf.Step(content), conf.Service())
}

// proves reports whether the server of a host shows a certificate that has its address,
// and that an authority of the file has signed. It does not log in.
func proves(
	ctx context.Context, r modules.Reader, with postgres.Server, p runner.Peer, authorities string,
) (bool, error) {
	known, ok := rest.PublishedBy(p)
	if !ok {
		return false, fmt.Errorf("%s publishes nothing about its PostgreSQL", p.Name)
	}
	where := fmt.Sprintf("host=%s port=%d user=%s dbname=postgres sslmode=%s sslrootcert=%s", p.Address,
		known.PostgresPort, postgres.Probe, conf.Verify, authorities)
	return member.Answers(ctx, r, with, "--dbname="+where)
}

// reload has Patroni and PostgreSQL read their certificates again. While one authority
// replaces another, it waits until both show the new ones: Patroni reloads only when its next
// loop begins, and the next step may forget the old authority.
func (r *Role) reload(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, conf.Service()); err != nil || t.Check {
		return err
	}
	if _, err := t.Lstat(ctx, pki.NextPath); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	return t.Ensure(ctx, modules.Until{Name: "the new certificates are shown", Deadline: 2 * time.Minute,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			return r.showsOld(ctx, reader, t.Observer)
		}})
}

// showsOld names what of this host does not show a certificate of the next authority.
func (r *Role) showsOld(ctx context.Context, reader modules.Reader, o *runner.Observer) (string, error) {
	if api := r.member().Address(o.View, o.Host.Address); api.Scheme == "https" {
		known := pki.TLS(api)
		known.Authority = pki.NextPath
		if _, err := reader.Get(ctx, modules.Request{URL: api.URL("/liveness"), Deadline: rest.Deadline,
			TLS: known}); err != nil {
			return fmt.Sprintf("Patroni's REST API: %v", err), nil
		}
	}
	if !shown(o.View) {
		return "", nil
	}
	if shows, err := proves(ctx, reader, member.Server(o.View), o.Host, pki.NextPath); err != nil || shows {
		return "", err
	}
	return "PostgreSQL still shows the old one, or does not answer", nil
}
